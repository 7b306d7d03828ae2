package server

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"haven/internal/process"
)

// throttle serializes work and limits its rate. The channel holds the time at which the next caller may begin.
type throttle chan time.Time

func newThrottle() throttle {
	p := make(throttle, 1)
	p <- time.Time{}
	return p
}

// do calls work when it is due, unless ctx ends first. work returns the delay for the next caller.
func (p throttle) do(ctx context.Context, work func() (time.Duration, error)) error {
	var due time.Time
	select {
	case due = <-p:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { p <- due }()
	if wait := time.Until(due); wait > 0 {
		if err := process.Pause(ctx, wait); err != nil {
			return err
		}
	} else if wait < -throttleBurst {
		due = time.Now().Add(-throttleBurst)
	}
	pause, err := work()
	due = due.Add(pause)
	return err
}

// Throttle limits the rate of a handler on an unauthenticated port, in the same way as for the readers' socket.
func Throttle(h http.Handler) http.Handler {
	p := newThrottle()
	return withTimeout(responseTimeout, func(w http.ResponseWriter, r *http.Request) {
		answer := &bufferedResponse{ResponseWriter: w}
		err := p.do(r.Context(), func() (time.Duration, error) {
			began := time.Now()
			h.ServeHTTP(answer, r)
			return throttleDelay(began), nil
		})
		if err != nil {
			http.Error(w, "too many requests: try again later", http.StatusServiceUnavailable)
			return
		}
		_, _ = answer.body.WriteTo(w) // fails only if the client has gone
	})
}

// bufferedResponse buffers the body, so that a slow client does not hold up the others.
type bufferedResponse struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (a *bufferedResponse) Write(b []byte) (int, error) { return a.body.Write(b) }

// throttleDelay returns the delay for the next caller after work that ends now.
func throttleDelay(began time.Time) time.Duration {
	return min(throttleFactor*time.Since(began), maxThrottleDelay)
}
