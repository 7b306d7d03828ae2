package network

import (
	"cmp"
	"slices"
)

// maxBatch is the number of changes in one datagram. If all fail, their errors still fit into the socket's queue.
const maxBatch = 100

// request is a change that waits for the socket.
type request struct {
	put  func(*socket) error // puts one message, or fails
	done bool
	err  error
}

// change sends one request and returns its result. The goroutine that acquires the socket sends all queued
// requests, so concurrent ones share a system call, and none is delayed to fill a batch.
func (v *View) change(put func(*socket) error) error {
	r := &request{put: put}
	v.mu.Lock()
	v.queue = append(v.queue, r)
	v.mu.Unlock()

	v.changes.mu.Lock()
	defer v.changes.mu.Unlock()
	if !r.done {
		v.mu.Lock()
		waiting := v.queue
		v.queue = nil
		v.mu.Unlock()
		for batch := range slices.Chunk(waiting, maxBatch) {
			send(v.changes, batch)
		}
	}
	return r.err
}

func send(s *socket, batch []*request) {
	sent := batch[:0]
	for _, r := range batch {
		r.err = r.put(s)
		r.done = true
		if r.err == nil {
			sent = append(sent, r)
		}
	}
	if len(sent) == 0 {
		return
	}
	err := s.flush(len(sent), func(i int, m message) { sent[i].err = m.errno() })
	for _, r := range sent {
		r.err = cmp.Or(r.err, err)
	}
}
