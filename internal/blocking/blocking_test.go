package blocking

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedCallsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate Gate
		var calls atomic.Int32
		thawed := make(chan struct{})
		access := func(context.Context) (int32, error) {
			number := calls.Add(1)
			<-thawed
			return number, nil
		}
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := CallGated(ctx, &gate, access); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("while it is blocked: %v", err)
			}
			cancel()
		}
		close(thawed)
		if number, err := CallGated(t.Context(), &gate, access); number != 2 || err != nil {
			t.Errorf("afterwards: call %d, %v", number, err)
		}
	})
}

func TestNothingBeginsAfterTheContextHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate Gate
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 50 {
			_, _ = CallGated(ctx, &gate, func(context.Context) (any, error) {
				t.Error("the function was called")
				return nil, nil
			})
			synctest.Wait()
		}
	})
}
