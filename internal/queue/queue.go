// Package queue has an unbounded queue, for a sender that must never wait.
package queue

import (
	"slices"
	"sync"
)

// Queue passes items in order to one receiver. It is safe for concurrent use.
type Queue[T any] struct {
	mu    sync.Mutex
	items []T
	ready chan struct{} // holds one token while items are queued
}

// New returns an empty queue.
func New[T any]() *Queue[T] { return &Queue[T]{ready: make(chan struct{}, 1)} }

// Put appends an item. It never blocks.
func (q *Queue[T]) Put(item T) {
	q.mu.Lock()
	q.items = append(q.items, item)
	q.mu.Unlock()
	q.signal()
}

// Ready returns a channel that delivers a value when there may be items to take.
func (q *Queue[T]) Ready() <-chan struct{} { return q.ready }

// Take appends up to limit items to dst, oldest first. It signals Ready again if items remain.
func (q *Queue[T]) Take(dst []T, limit int) []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(limit, len(q.items))
	dst = append(dst, q.items[:n]...)
	q.items = slices.Delete(q.items, 0, n)
	if len(q.items) > 0 {
		q.signal()
	}
	return dst
}

func (q *Queue[T]) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}
