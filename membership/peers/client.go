// Package peers makes remote procedure calls to the other daemons. These calls bypass the core.
package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/membership/published"
	"haven/membership/rpc"
)

// Timeout is how long a change of the configuration waits for a node's file, or for another node's
// answer. A node that is slower does not hold the change up.
const Timeout = 3 * time.Second

// SlowTimeout is how long to wait for an answer that takes work, such as a diagnosis or the write of a key file.
const SlowTimeout = 18 * time.Second

// Client calls the other daemons. It is safe for concurrent use.
type Client struct {
	Node      string // this node
	Published *published.State
	Endpoint  *rpc.Endpoint // its replies are not filtered
}

// Call is rpc.Endpoint.Call for a reply that may be displayed. It strips escape sequences from the reply of a witness.
func (p *Client) Call(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
	r, err := p.Endpoint.Call(ctx, to, method, arg)
	if p.Published.IsUntrusted(to) {
		if strings.Count(r.Text, ",") > maxWitnessValues {
			return rpc.Reply{}, fmt.Errorf("the response from %s is too long", to)
		}
		r.Text = process.Printable(r.Text)
	}
	return r, err
}

// CallAll calls a method on each online node for which request returns an argument; a witness must get nothing
// secret. local handles the call on this node. It returns the replies that arrive within Timeout, by node.
func (p *Client) CallAll(
	ctx context.Context, method string, request func(api.NodeStatus) (arg string, ask bool), local rpc.Handler,
) map[string]rpc.Reply {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()

	replies := map[string]rpc.Reply{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range p.Published.Status().Nodes {
		wg.Go(func() {
			var r rpc.Reply
			var err error
			arg, ask := request(n)
			switch {
			case !ask:
				return
			case n.Name == p.Node:
				r = local(ctx, rpc.Request{From: n.Name, Arg: arg})
			case n.IsPresent():
				r, err = p.Endpoint.Call(ctx, n.Name, method, arg)
			default:
				return
			}
			if err != nil {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			replies[n.Name] = r
		})
	}
	wg.Wait()
	return replies
}

// maxWitnessValues limits the lists in a witness's reply. A decoded list takes thirty times the size of its encoding.
const maxWitnessValues = 1 << 17

// JSON encodes an argument or a reply.
func JSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic("havend: requests and replies are always marshallable: " + err.Error())
	}
	return string(b)
}
