package membership

import (
	"sync"
	"time"
)

// These constants limit the rate of a witness's messages, which share the inbox and the daemon's loop with those of the
// nodes. If a witness could crowd out the nodes' messages, the nodes would lose contact, and the witness could give
// each node a majority.
const (
	witnessMessageCost = time.Millisecond        // 1,000 messages a second
	witnessByteCost    = time.Second / (8 << 20) // or 8 MiB
	witnessBurst       = time.Second
)

// rateLimiter is a leaky bucket for the messages of a sender without the node key.
type rateLimiter struct {
	mu      sync.Mutex
	emptyAt int64 // when the bucket is empty again, in nanoseconds since the transport's epoch
}

// allow reports whether a message of size bytes may pass now, and then charges for it.
func (a *rateLimiter) allow(size int, now int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.emptyAt-now > int64(witnessBurst) {
		return false
	}
	a.emptyAt = max(a.emptyAt, now) + int64(witnessMessageCost+time.Duration(size)*witnessByteCost)
	return true
}
