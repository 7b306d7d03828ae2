package daemon

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// requestQueue passes requests to the core as events, and routes each reply to its caller.
// It is safe for concurrent use.
type requestQueue struct {
	self  *identity
	start string
	inbox *queue[protocol.Event]

	lastID  atomic.Uint64
	mu      sync.Mutex
	replies map[string]chan api.RequestResult // by request ID
}

func (q *requestQueue) newID() string {
	return fmt.Sprintf("%s-%s-%d", q.self.node, q.start, q.lastID.Add(1))
}

// Request submits an operator's request to the core, and waits for the result.
func (q *requestQueue) Request(ctx context.Context, req api.Request) (api.RequestResult, error) {
	if req.ID == "" {
		req.ID = q.newID()
	}
	return q.submit(ctx, req.ID, protocol.Requested{Request: req})
}

// submit gives the core an event that is answered with a Reply.
func (q *requestQueue) submit(ctx context.Context, id string, ev protocol.Event) (api.RequestResult, error) {
	ch := make(chan api.RequestResult, 1)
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
		return api.RequestResult{}, ctx.Err()
	}
}

func (q *requestQueue) reply(id string, r api.RequestResult) {
	q.mu.Lock()
	ch := q.replies[id]
	q.mu.Unlock()
	select {
	case ch <- r:
	default: // the caller has given up
	}
}
