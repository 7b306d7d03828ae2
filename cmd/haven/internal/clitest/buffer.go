package clitest

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"time"
)

// WatchedBuffer is a writer that closes seen once want has been written.
type WatchedBuffer struct {
	mu   sync.Mutex
	b    bytes.Buffer
	Want string
	Seen chan struct{}
	done bool
}

func (g *WatchedBuffer) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n, err := g.b.Write(p)
	if !g.done && strings.Contains(g.b.String(), g.Want) {
		g.done = true
		close(g.Seen)
	}
	return n, err
}

func (g *WatchedBuffer) String() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.b.String()
}

// TimeoutContext returns a context that ends after 20 seconds, or with the test.
func TimeoutContext(t *testing.T) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx, cancel
}

// expiringContext exceeds its deadline when a channel is closed, instead of at a certain time.
type expiringContext struct {
	context.Context
	expired <-chan struct{}
}

func (c expiringContext) Done() <-chan struct{} { return c.expired }

func (c expiringContext) Err() error {
	select {
	case <-c.expired:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
