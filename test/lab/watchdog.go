package lab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// fakeWatchdog replaces a node's hardware watchdog. It listens on a unix socket
// outside the node and cuts the node's power when it is not fed. Package
// fencing/watchdog describes the protocol: "timeout" arms and feeds it, "feed"
// feeds it, and "disarm" or a power cut stops it. The end of a connection feeds it too, as closing a device does.
type fakeWatchdog struct {
	node           *Node
	listener       net.Listener
	defaultTimeout time.Duration // default timeout

	mu        sync.Mutex
	client    net.Conn
	timeout   time.Duration
	timer     *time.Timer // nil: not armed
	fedAt     time.Time
	feedCount int
	closed    bool
}

// WatchdogDevice is the watchdog of every node that has one, as the node sees
// it, for `[watchdog] device`.
const WatchdogDevice = "/dev/shm/watchdog"

// Watchdog is the path of the node's watchdog as seen from anywhere. The node
// must have one: NodeSpec.Watchdog.
func (n *Node) Watchdog() string { return filepath.Join(n.dir, "watchdog") }

// Resets delivers the time of each reset by the node's watchdog. The node then
// stays off until PowerOn.
func (n *Node) Resets() <-chan time.Time { return n.resets }

// WatchdogState reports whether the node's watchdog is armed, and how often
// it has been fed since the node's boot.
func (n *Node) WatchdogState() (armed bool, fed int) {
	n.mu.Lock()
	w := n.watchdog
	n.mu.Unlock()
	if w == nil {
		return false, 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.timer != nil, w.feedCount
}

// AwaitDisarmed waits until the node's watchdog is disarmed. Unlike a device, this
// watchdog may read "disarm" only after its client has gone. It fails if the watchdog resets
// the node instead, or is still armed after ten seconds.
func (n *Node) AwaitDisarmed() error {
	return Eventually(10*time.Second, func() error {
		if armed, _ := n.WatchdogState(); armed {
			return errors.New("the watchdog is still counting")
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.watchdog == nil {
			return errors.New("the node has lost power instead of disarming its watchdog")
		}
		return nil
	})
}

// newFakeWatchdog starts a watchdog that is not armed yet.
func newFakeWatchdog(n *Node) (*fakeWatchdog, error) {
	path := n.Watchdog()
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.Listen("unixpacket", path)
	if err != nil {
		return nil, fmt.Errorf("make the watchdog: %w", err)
	}
	w := &fakeWatchdog{node: n, listener: l, defaultTimeout: n.spec.Watchdog}
	go w.run()
	return w, nil
}

func (w *fakeWatchdog) run() {
	for {
		c, err := w.listener.Accept()
		if err != nil {
			return
		}
		w.mu.Lock()
		free := w.client == nil && !w.closed
		if free {
			w.client = c
		}
		w.mu.Unlock()
		if !free {
			go refuse(c)
			continue
		}
		go w.listen(c)
	}
}

func refuse(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, _ = c.Read(make([]byte, 256)) // a close with something unread would lose the answer
	_, _ = c.Write([]byte("busy"))
	c.Close()
}

func (w *fakeWatchdog) listen(c net.Conn) {
	b := make([]byte, 256)
	for {
		n, err := c.Read(b)
		if err != nil || n == 0 {
			break
		}
		answer := w.handle(string(b[:n]))
		if answer != "" {
			_, _ = c.Write([]byte(answer))
		}
	}
	c.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.client = nil
	if w.timer != nil {
		w.feed()
	}
}

func (w *fakeWatchdog) handle(request string) (answer string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return ""
	}
	ms, isTimeout := strings.CutPrefix(request, "timeout ")
	switch {
	case isTimeout:
		if requested, err := strconv.Atoi(ms); err == nil && requested > 0 {
			w.timeout = time.Duration(requested) * time.Millisecond
		} else if w.timeout == 0 {
			w.timeout = w.defaultTimeout
		}
		if w.timer == nil {
			w.timer = time.AfterFunc(w.timeout, w.expire)
		}
		w.feed()
		return fmt.Sprintf("timeout %d", w.timeout.Milliseconds())
	case request == "feed" && w.timer != nil:
		w.feedCount++
		w.feed()
	case request == "disarm" && w.timer != nil:
		w.timer.Stop()
		w.timer = nil
	}
	return ""
}

// feed restarts the countdown. The caller holds w.mu.
func (w *fakeWatchdog) feed() {
	w.fedAt = time.Now()
	w.timer.Reset(w.timeout)
}

// hasExpired reports whether the timer has fired because the node did not feed it. The daemons have a higher priority than
// the lab, so on a busy machine the timer can also fire while a feed is still waiting in the socket.
func (w *fakeWatchdog) hasExpired() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil || time.Since(w.fedAt) < w.timeout {
		return false
	}
	if w.client != nil && hasUnreadData(w.client) {
		w.timer.Reset(10 * time.Millisecond) // in case the unread request is not a feed
		return false
	}
	return true
}

// hasUnreadData reports whether a request is waiting in a unix socket (SIOCINQ in unix(7)). It is false for a closed socket.
func hasUnreadData(c net.Conn) bool {
	raw, err := c.(*net.UnixConn).SyscallConn()
	if err != nil {
		return false
	}
	size := 0
	_ = raw.Control(func(fd uintptr) { size, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
	return size > 0
}

// expire resets the node.
func (w *fakeWatchdog) expire() {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.watchdog != w {
		return // the power was cut meanwhile
	}
	if !w.hasExpired() {
		return
	}
	resetAt := n.powerCut()
	select {
	case n.resets <- resetAt:
	default: // no reader
	}
}

// close stops the watchdog when the node loses power.
func (w *fakeWatchdog) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	w.listener.Close()
	if w.client != nil {
		w.client.Close()
	}
}
