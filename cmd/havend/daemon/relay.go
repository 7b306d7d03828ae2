package daemon

import (
	"context"
	"encoding/json"
	"errors"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
)

// agentMethod is a method of an agent. Only the agent knows what the argument and the result mean.
type agentMethod = peers.Method[string, string]

// methodVolume has the node observe or change its copy of a DRBD resource. See package volume.
const methodVolume agentMethod = peers.NameVolume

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
		agentMethod(method).Serve(handlers, func(ctx context.Context, r peers.Request[string]) (string, error) {
			cfg := &n.published.Active().Config
			if cfg.IsWitness(n.name) {
				return "", &peers.Failure{Code: api.CodeUsage, Text: "a witness has no resources"}
			}
			code, text, err := handle(ctx, agents.PeerCall{From: r.From, Arg: r.Arg, Cluster: cfg})
			if err == nil && api.Code(code) != api.CodeOK {
				return "", &peers.Failure{Code: api.Code(code), Text: text}
			}
			return text, err
		})
	}
	return &agentRelay{node: n.name, published: n.published, peers: client, handlers: handlers}
}

// Volume passes a request of haven drbd create, resync or grow to a node, which may be this one.
func (relay *agentRelay) Volume(ctx context.Context, r control.VolumeRequest) (json.RawMessage, error) {
	cfg := relay.published.Active().Config
	if n, ok := cfg.Node(r.Node); !ok || n.Witness { // a witness must not supply a resource file
		return nil, control.NotFound("unknown node %q", r.Node)
	}

	text, err := methodVolume.Call(ctx, relay.send, r.Node, string(r.Request))
	failure, hasFailed := errors.AsType[*peers.Failure](err)
	switch {
	case hasFailed:
		return nil, control.Errorf(failure.Code, "%s: %s", r.Node, failure.Text)
	case err != nil:
		return nil, control.Errorf(api.CodeTimeout, "no response from node %s: repeat the command when it is online", r.Node)
	}
	return json.RawMessage(text), nil
}

// send is the peers.Transport to the agents of any node.
func (relay *agentRelay) send(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
	if to == relay.node {
		return relay.handlers[method](ctx, rpc.Request{From: to, Arg: arg}), nil
	}
	return relay.peers.Endpoint.Call(ctx, to, method, arg)
}
