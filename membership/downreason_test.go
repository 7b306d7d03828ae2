package membership

import (
	"testing"
	"time"
)

// A connection from before the last datagram says nothing about the silence after it. Otherwise a
// daemon that has just died would look like a firewall that drops UDP.
func TestEarlierDialExplainsNothing(t *testing.T) {
	const second = int64(time.Second)
	var l peerLink
	l.recordDial(nil, 1*second)
	l.recordFrame(2*second, second)
	if why := l.downReason(5 * second); why != "" {
		t.Errorf("dialed before the silence: %q", why)
	}
	l.recordDial(nil, 6*second)
	if why := l.downReason(7 * second); why != DownUDP {
		t.Errorf("dialed during the silence: %q", why)
	}
}
