package daemon

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// orderQueue passes orders to the core as events, and routes each reply to its caller.
// It is safe for concurrent use.
type orderQueue struct {
	self  *identity
	start string
	inbox *queue[protocol.Event]

	lastID  atomic.Uint64
	mu      sync.Mutex
	replies map[string]chan api.OrderResult // by order ID
}

func (q *orderQueue) newID() string {
	return fmt.Sprintf("%s-%s-%d", q.self.node, q.start, q.lastID.Add(1))
}

// Order submits an operator's order to the core, and waits for the result.
func (q *orderQueue) Order(ctx context.Context, o api.Order) (api.OrderResult, error) {
	if o.ID == "" {
		o.ID = q.newID()
	}
	return q.submit(ctx, o.ID, protocol.Ordered{Order: o})
}

// submit gives the core an event that is answered with a Reply.
func (q *orderQueue) submit(ctx context.Context, id string, ev protocol.Event) (api.OrderResult, error) {
	ch := make(chan api.OrderResult, 1)
	q.mu.Lock()
	q.replies[id] = ch
	q.mu.Unlock()
	defer func() {
		q.mu.Lock()
		delete(q.replies, id)
		q.mu.Unlock()
	}()

	q.inbox.put(ev)
	select {
	case r := <-ch:
		return r, nil
	case <-ctx.Done():
		return api.OrderResult{}, ctx.Err()
	}
}

func (q *orderQueue) reply(id string, r api.OrderResult) {
	q.mu.Lock()
	ch := q.replies[id]
	q.mu.Unlock()
	select {
	case ch <- r:
	default: // the caller has given up
	}
}
