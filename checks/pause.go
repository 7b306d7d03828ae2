package checks

import (
	"sync"
	"time"
)

// pauseWatch notices whether this process stands still during a probe, as on a machine that swaps or whose hypervisor is
// busy. Such a probe can time out although the server has answered at once.
//
// The watch looks at the clock in steps, because a pause need not delay the end of the probe. Most probes end before the
// first step.
type pauseWatch struct {
	step time.Duration

	mu     sync.Mutex
	timer  *time.Timer // nil after the end
	looked time.Time
	paused bool
}

const (
	stepsPerTimeout = 8
	// stepsPerPause is the longest time between two looks that is no pause. It allows for timers that are merely late.
	stepsPerPause = 3
)

// watchForPause begins a watch for a probe with the given timeout.
func watchForPause(timeout time.Duration) *pauseWatch {
	w := &pauseWatch{step: timeout / stepsPerTimeout, looked: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(w.step, w.tick)
	return w
}

func (w *pauseWatch) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.look()
		w.timer.Reset(w.step)
	}
}

func (w *pauseWatch) look() {
	now := time.Now()
	w.paused = w.paused || now.Sub(w.looked) > stepsPerPause*w.step
	w.looked = now
}

// end ends the watch, and reports whether there was a pause.
func (w *pauseWatch) end() (paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.look()
	return w.paused
}
