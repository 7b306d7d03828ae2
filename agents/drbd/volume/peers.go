package volume

import (
	"context"
	"encoding/json"

	"haven/agents"
)

// PeerHandlers returns the handlers of DRBD's calls between nodes, by method. The method volume takes a Request, and
// returns a Reply, both as JSON.
func PeerHandlers(h agents.Host) map[string]agents.PeerHandler {
	runner := h.Programs("drbd")
	return map[string]agents.PeerHandler{"volume": NewServer(runner, h.StateDir, h.Log).handle}
}

func (s *Server) handle(ctx context.Context, call agents.PeerCall) (int, string, error) {
	var request Request
	if err := json.Unmarshal([]byte(call.Arg), &request); err != nil {
		return 0, "", err
	}
	var reply Reply
	var err error
	if request.Correct != nil {
		reply, err = s.correct(ctx, call.Cluster, *request.Correct)
	} else {
		reply, err = s.Serve(ctx, request)
	}
	if err != nil {
		return 0, "", err
	}
	text, err := json.Marshal(reply)
	return 0, string(text), err
}
