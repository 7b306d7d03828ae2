// Package peers makes remote procedure calls to the other daemons. These calls bypass the core.
package peers

import (
	"context"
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

// Answer is a node's reply to CallAll.
type Answer[Result any] struct {
	Result Result
	Err    error // nil, or a *Failure
}

// CallAll calls a method on each online node for which request returns an argument; a witness must get nothing
// secret. local handles the call on this node. It returns the answers that arrive within Timeout, by node.
func (p *Client) CallAll[Arg, Result any](
	ctx context.Context, m Method[Arg, Result], request func(api.NodeStatus) (arg Arg, ask bool), local Handler[Arg, Result],
) map[string]Answer[Result] {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	send := func(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
		if to == p.Node {
			return local.reply(ctx, rpc.Request{From: to, Arg: arg}), nil
		}
		return p.Endpoint.Call(ctx, to, method, arg)
	}

	answers := map[string]Answer[Result]{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range p.Published.Status().Nodes {
		wg.Go(func() {
			arg, ask := request(n)
			isReachable := n.Name == p.Node || n.IsPresent()
			if !ask || !isReachable {
				return
			}
			result, err := m.Call(ctx, send, n.Name, arg)
			if IsUnanswered(err) {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			answers[n.Name] = Answer[Result]{Result: result, Err: err}
		})
	}
	wg.Wait()
	return answers
}

// EveryNode is the request of CallAll for a method that has no argument, and goes to all nodes.
func EveryNode(api.NodeStatus) (Nothing, bool) { return Nothing{}, true }

// maxWitnessValues limits the lists in a witness's reply. A decoded list takes thirty times the size of its encoding.
const maxWitnessValues = 1 << 17
