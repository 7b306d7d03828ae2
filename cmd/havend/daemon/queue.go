package daemon

import (
	"slices"
	"sync"
)

// queue is an unbounded queue to or from the loop. put never blocks.
type queue[T any] struct {
	mu    sync.Mutex
	items []T
	ready chan struct{} // holds one token while items are queued
}

func newQueue[T any]() *queue[T] { return &queue[T]{ready: make(chan struct{}, 1)} }

func (q *queue[T]) put(item T) {
	q.mu.Lock()
	q.items = append(q.items, item)
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// take appends up to limit items to dst, oldest first. It signals ready again if items remain.
func (q *queue[T]) take(dst []T, limit int) []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(limit, len(q.items))
	dst = append(dst, q.items[:n]...)
	q.items = slices.Delete(q.items, 0, n)
	if len(q.items) > 0 {
		select {
		case q.ready <- struct{}{}:
		default:
		}
	}
	return dst
}
