package daemon

import (
	"context"
	"encoding/json"
	"fmt"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/rpc"
	"haven/resources"
)

// newAgentCalls returns the handlers of the calls that agents get from other nodes.
func (d *daemon) newAgentCalls() map[string]rpc.Handler {
	host := agents.Host{StateDir: d.settings.StateDir, Log: d.log, Programs: func(purpose string) process.Runner {
		return resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: purpose}
	}}
	handlers := map[string]rpc.Handler{}
	for method, handle := range standard.PeerHandlers(host) {
		handlers[method] = func(ctx context.Context, r rpc.Request) rpc.Reply {
			cfg := &d.published.Active().Config
			if cfg.IsWitness(d.self.node) {
				return rpc.Reply{Code: int(api.CodeUsage), Text: "a witness has no resources"}
			}
			code, text, err := handle(ctx, agents.PeerCall{From: r.From, Arg: r.Arg, Cluster: cfg})
			if err != nil {
				return rpc.Reply{Code: int(api.CodeError), Text: err.Error()}
			}
			return rpc.Reply{Code: code, Text: text}
		}
	}
	return handlers
}

// Volume passes a request of haven drbd create, resync or grow to a node, which may be this one.
func (d *daemon) Volume(ctx context.Context, r control.VolumeRequest) (json.RawMessage, error) {
	cfg := d.published.Active().Config
	if n, ok := cfg.Node(r.Node); !ok || n.Witness { // a witness must not supply a resource file
		return nil, control.NotFound("unknown node %q", r.Node)
	}

	var reply rpc.Reply
	var err error
	if r.Node == d.self.node {
		reply = d.agentCalls[peers.MethodVolume](ctx, rpc.Request{From: r.Node, Arg: string(r.Request)})
	} else {
		reply, err = d.peers.Endpoint.Call(ctx, r.Node, peers.MethodVolume, string(r.Request))
	}
	if err != nil {
		return nil, &control.Error{
			Code: api.CodeTimeout,
			Text: fmt.Sprintf("no response from node %s: repeat the command when it is online", r.Node),
		}
	}
	if code := api.Code(reply.Code); code != api.CodeOK {
		return nil, &control.Error{Code: code, Text: r.Node + ": " + reply.Text}
	}
	return json.RawMessage(reply.Text), nil
}
