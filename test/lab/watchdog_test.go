package lab

import (
	"net"
	"testing"
	"time"
)

// On a busy machine the lab itself can be late. A node that has fed its watchdog in time must not be reset for that.
func TestWatchdogCountsFeedsThatTheLabReadsLate(t *testing.T) {
	const timeout = time.Second
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1", Watchdog: timeout}}})
	n := l.Node("n1")
	client, err := net.Dial("unixpacket", n.Watchdog())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	send := func(request string) {
		if _, err := client.Write([]byte(request)); err != nil {
			t.Error(err)
		}
	}
	send("timeout 3600000") // a short timeout could expire before this test has the lock
	if _, err := client.Read(make([]byte, 64)); err != nil {
		t.Fatal(err)
	}

	w := n.watchdog
	w.mu.Lock() // keeps the lab from handling the feeds
	w.timeout = timeout
	w.feed()
	for range 6 {
		send("feed")
		time.Sleep(timeout / 4)
	}
	send("feed")
	lastFeed := time.Now()
	w.mu.Unlock()

	select {
	case reset := <-n.Resets():
		if after := reset.Sub(lastFeed); after < timeout {
			t.Errorf("the node was reset %v after its last feed; the timeout is %v", after, timeout)
		}
	case <-time.After(30 * time.Second):
		t.Error("the node was not reset after its last feed")
	}
}
