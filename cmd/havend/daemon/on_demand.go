package daemon

import "time"

// inspectTimeout is how long a status waits for an inspection.
const inspectTimeout = 200 * time.Millisecond

// onDemand returns a function that runs inspect, and waits briefly for the result. At most one inspection runs at a
// time, because inspect may hang on a file.
func onDemand(inspect func()) func() {
	busy := make(chan struct{}, 1)
	return func() {
		timeout := time.After(inspectTimeout)
		select {
		case busy <- struct{}{}:
		case <-timeout:
			return
		}
		done := make(chan struct{})
		go func() {
			inspect()
			<-busy
			close(done)
		}()
		select {
		case <-done:
		case <-timeout:
		}
	}
}
