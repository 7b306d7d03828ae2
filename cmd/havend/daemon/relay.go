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
	"haven/membership/published"
	"haven/membership/rpc"
)

// agentRelay passes calls to the agents of this node and of the others.
type agentRelay struct {
	node      string
	published *published.State
	peers     *peers.Client
	handlers  map[string]rpc.Handler // for the calls that this node's agents get, by method
}

func newAgentRelay(n *node, client *peers.Client) *agentRelay {
	host := agents.Host{
		StateDir: n.settings.StateDir,
		Log:      n.log,
		Programs: func(purpose string) process.Runner { return n.programs(purpose) },
	}
	handlers := map[string]rpc.Handler{}
	for method, handle := range standard.PeerHandlers(host) {
		handlers[method] = func(ctx context.Context, r rpc.Request) rpc.Reply {
			cfg := &n.published.Active().Config
			if cfg.IsWitness(n.name) {
				return rpc.Reply{Code: int(api.CodeUsage), Text: "a witness has no resources"}
			}
			code, text, err := handle(ctx, agents.PeerCall{From: r.From, Arg: r.Arg, Cluster: cfg})
			if err != nil {
				return rpc.Reply{Code: int(api.CodeError), Text: err.Error()}
			}
			return rpc.Reply{Code: code, Text: text}
		}
	}
	return &agentRelay{node: n.name, published: n.published, peers: client, handlers: handlers}
}

// Volume passes a request of haven drbd create, resync or grow to a node, which may be this one.
func (relay *agentRelay) Volume(ctx context.Context, r control.VolumeRequest) (json.RawMessage, error) {
	cfg := relay.published.Active().Config
	if n, ok := cfg.Node(r.Node); !ok || n.Witness { // a witness must not supply a resource file
		return nil, control.NotFound("unknown node %q", r.Node)
	}

	var reply rpc.Reply
	var err error
	if r.Node == relay.node {
		reply = relay.handlers[peers.MethodVolume](ctx, rpc.Request{From: r.Node, Arg: string(r.Request)})
	} else {
		reply, err = relay.peers.Endpoint.Call(ctx, r.Node, peers.MethodVolume, string(r.Request))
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
