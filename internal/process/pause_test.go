package process

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksFallTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 20 {
			time.Sleep(137 * time.Millisecond)
			if wait := UntilTick(time.Second); wait < time.Second/2 || wait > 3*time.Second/2 || time.Now().Add(wait).Nanosecond() != 0 {
				t.Errorf("at %v the next tick is in %v", time.Now(), wait)
			}
		}
	})
}

func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, calls := time.Now(), 0
		ok, err := Await(t.Context(), time.Hour, func() (bool, error) { calls++; return time.Since(began) > time.Second, nil })
		if took := time.Since(began); !ok || err != nil || took > 1100*time.Millisecond || calls > 100 {
			t.Errorf("%t, %v after %s and %d calls", ok, err, took, calls)
		}
		never := func() (bool, error) { return false, nil }
		if ok, err := Await(t.Context(), time.Second, never); ok || err != nil {
			t.Errorf("at the limit: %t, %v", ok, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if ok, err := Await(ctx, time.Hour, never); ok || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the end of the context: %t, %v", ok, err)
		}
	})
}
