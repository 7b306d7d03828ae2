// Package fileproxy accesses files through a child process.
//
// A thread that waits for a hung disk cannot be killed, and keeps its whole process from exiting. A daemon must stay
// able to exit and to be restarted, so it lets a child wait instead. The functions behave like those of package os, and
// block for as long as the disk does. Each acts with the effective user and group of the calling thread. They are safe for
// concurrent use.
//
// Before [Enable], and whenever the child is unavailable, the calling process accesses the file itself. So a failure of the
// child does not make a file seem missing. If the child dies during a change, the change is repeated, and may then fail.
package fileproxy

import (
	"os"
	"sync"
	"sync/atomic"
)

var (
	enabled atomic.Bool

	mu      sync.Mutex
	current *child // nil if there is none
)

// Enable makes this process use a child from now on. The child starts with the first access, and exits with its parent.
func Enable() { enabled.Store(true) }

// call carries out a request.
func call(q request) (reply, error) {
	q.UID, q.GID = os.Geteuid(), os.Getegid()
	r, ok := callChild(q)
	if !ok {
		r = q.execute()
	}
	return r, r.Failure.err()
}

// callChild passes a request to the child, and reports whether the child has carried it out.
func callChild(q request) (reply, bool) {
	if !enabled.Load() {
		return reply{}, false
	}
	c, err := ensureChild()
	if err != nil {
		return reply{}, false
	}
	r, err := c.call(q)
	if err != nil {
		forget(c)
		return reply{}, false
	}
	return r, !r.Refused
}

func ensureChild() (*child, error) {
	mu.Lock()
	defer mu.Unlock()
	if current != nil {
		return current, nil
	}
	// The calling thread may have given up its privileges, and the child would inherit that.
	started := make(chan error)
	go func() {
		var err error
		current, err = startChild()
		started <- err
	}()
	err := <-started
	return current, err
}

// forget discards a child that has failed, so that the next call starts another one.
func forget(c *child) {
	mu.Lock()
	defer mu.Unlock()
	if current == c {
		current = nil
		c.requests.Close()
	}
}
