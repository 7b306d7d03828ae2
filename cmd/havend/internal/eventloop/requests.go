package eventloop

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// Requests passes requests to the core as events, and routes each reply to its caller. When a reply arrives, the
// published status shows its effect. Requests is safe for concurrent use.
type Requests struct {
	idPrefix string // unique to this start of this node's daemon
	inbox    *Inbox
	feed     *Feed

	lastID  atomic.Uint64
	mu      sync.Mutex
	replies map[string]chan api.RequestResult // by request ID
}

func newRequests(idPrefix string, inbox *Inbox, feed *Feed) *Requests {
	return &Requests{idPrefix: idPrefix, inbox: inbox, feed: feed, replies: map[string]chan api.RequestResult{}}
}

// NewID returns an ID that no other request in the cluster has.
func (q *Requests) NewID() string { return fmt.Sprintf("%s-%d", q.idPrefix, q.lastID.Add(1)) }

// Request submits an operator's request to the core, and waits for the result. The only error is that of ctx, and the
// request may then still be carried out.
func (q *Requests) Request(ctx context.Context, req api.Request) (api.RequestResult, error) {
	if req.ID == "" {
		req.ID = q.NewID()
	}
	return q.submit(ctx, req.ID, protocol.Requested{Request: req})
}

// Reload is like Request, for the configuration in this node's own file. req must have an ID.
func (q *Requests) Reload(ctx context.Context, req api.Request) (api.RequestResult, error) {
	return q.submit(ctx, req.ID, protocol.Reload{Request: req})
}

// submit gives the core an event that is answered with a Reply.
func (q *Requests) submit(ctx context.Context, id string, ev protocol.Event) (api.RequestResult, error) {
	ch := make(chan api.RequestResult, 1)
	q.mu.Lock()
	q.replies[id] = ch
	q.mu.Unlock()
	defer func() {
		q.mu.Lock()
		delete(q.replies, id)
		q.mu.Unlock()
	}()

	q.inbox.Put(ev)
	select {
	case r := <-ch:
		q.feed.CatchUp()
		return r, nil
	case <-ctx.Done():
		return api.RequestResult{}, ctx.Err()
	}
}

func (q *Requests) reply(id string, r api.RequestResult) {
	q.mu.Lock()
	ch := q.replies[id]
	q.mu.Unlock()
	select {
	case ch <- r:
	default: // the caller has given up
	}
}
