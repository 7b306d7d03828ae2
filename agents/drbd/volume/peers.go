package volume

import (
	"context"
	"encoding/json"
	"fmt"

	"haven/agents"
	"haven/agents/drbd"
)

// PeerHandlers returns the handlers of DRBD's calls between nodes, by method:
//
//   - outdate marks this node's copy of the resource in the argument as outdated. Its code is an exit code of the
//     fence-peer handler.
//   - volume takes a Request, and returns a Reply, both as JSON.
func PeerHandlers(h agents.Host) map[string]agents.PeerHandler {
	runner := h.Programs("drbd")
	outdate := func(ctx context.Context, call agents.PeerCall) (int, string, error) {
		if _, _, ok := drbd.GroupOf(call.Cluster, call.Arg); !ok {
			return drbd.PeerUnknown, fmt.Sprintf("no group contains the DRBD resource %s", call.Arg), nil
		}
		k := drbd.Kernel{Runner: runner}
		got := k.Outdate(ctx, call.Arg)
		h.Log.Warn("a disconnected Primary requested that this node mark its DRBD data as outdated",
			"resource", call.Arg, "peer", call.From, "code", got.Code, "answer", got.Text)
		return got.Code, got.Text, nil
	}
	return map[string]agents.PeerHandler{"outdate": outdate, "volume": NewServer(runner, h.StateDir, h.Log).handle}
}

func (s *Server) handle(ctx context.Context, call agents.PeerCall) (int, string, error) {
	var request Request
	if err := json.Unmarshal([]byte(call.Arg), &request); err != nil {
		return 0, "", err
	}
	reply, err := s.Serve(ctx, request)
	if err != nil {
		return 0, "", err
	}
	text, err := json.Marshal(reply)
	return 0, string(text), err
}
