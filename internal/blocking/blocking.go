// Package blocking calls functions that may block in the kernel without limit, as on a hung disk or a frozen file
// system. Such a call cannot be interrupted, so it is left running in the background when its context ends.
package blocking

import (
	"context"
	"sync"
)

// Call returns f's result, or the context's cause as soon as the context is done.
func Call[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := f(ctx)
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var zero T
		return zero, context.Cause(ctx)
	}
}

// Gate admits one call at a time, so that blocked threads do not pile up. The zero value is ready. It is safe for
// concurrent use.
type Gate struct {
	once sync.Once
	busy chan struct{}
}

// CallGated is like Call, but first waits until the gate's previous call has returned. If the context ends before
// that, f is never called.
func CallGated[T any](ctx context.Context, g *Gate, f func(context.Context) (T, error)) (T, error) {
	var zero T
	g.once.Do(func() { g.busy = make(chan struct{}, 1) })
	select {
	case g.busy <- struct{}{}:
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
	if ctx.Err() != nil { // select chooses at random if both are ready
		<-g.busy
		return zero, context.Cause(ctx)
	}
	return Call(ctx, func(ctx context.Context) (T, error) {
		defer func() { <-g.busy }()
		return f(ctx)
	})
}
