package lab

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// fakeWatchdog replaces a node's hardware watchdog. It listens on a unix socket
// outside the node and cuts the node's power when it is not fed. Package
// fencing/watchdog describes the protocol: "timeout" arms and feeds it, "feed"
// feeds it, and "disarm" or a power cut stops it.
type hound struct {
	node     *Node
	listener net.Listener
	own      time.Duration // default timeout

	mu      sync.Mutex
	client  net.Conn
	timeout time.Duration
	timer   *time.Timer // nil: not counting
	fed     int
	closed  bool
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

// WatchdogState reports whether the node's watchdog is counting, and how often
// it has been fed since the node's boot.
func (n *Node) WatchdogState() (counting bool, fed int) {
	n.mu.Lock()
	h := n.hound
	n.mu.Unlock()
	if h == nil {
		return false, 0
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.timer != nil, h.fed
}

// newHound starts a watchdog that is not counting yet.
func newHound(n *Node) (*hound, error) {
	path := n.Watchdog()
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.Listen("unixpacket", path)
	if err != nil {
		return nil, fmt.Errorf("make the watchdog: %w", err)
	}
	h := &hound{node: n, listener: l, own: n.spec.Watchdog}
	go h.run()
	return h, nil
}

func (h *hound) run() {
	for {
		c, err := h.listener.Accept()
		if err != nil {
			return
		}
		h.mu.Lock()
		free := h.client == nil && !h.closed
		if free {
			h.client = c
		}
		h.mu.Unlock()
		if !free {
			go refuse(c)
			continue
		}
		go h.listen(c)
	}
}

func refuse(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, _ = c.Read(make([]byte, 256)) // a close with something unread would lose the answer
	_, _ = c.Write([]byte("busy"))
	c.Close()
}

func (h *hound) listen(c net.Conn) {
	b := make([]byte, 256)
	for {
		n, err := c.Read(b)
		if err != nil || n == 0 {
			break
		}
		if answer := h.hear(string(b[:n])); answer != "" {
			_, _ = c.Write([]byte(answer))
		}
	}
	c.Close()
	h.mu.Lock()
	h.client = nil
	h.mu.Unlock()
}

func (h *hound) hear(word string) (answer string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return ""
	}
	switch ms, isTimeout := strings.CutPrefix(word, "timeout "); {
	case isTimeout:
		if asked, err := strconv.Atoi(ms); err == nil && asked > 0 {
			h.timeout = time.Duration(asked) * time.Millisecond
		} else if h.timeout == 0 {
			h.timeout = h.own
		}
		if h.timer == nil {
			h.timer = time.AfterFunc(h.timeout, h.bite)
		}
		h.timer.Reset(h.timeout)
		return fmt.Sprintf("timeout %d", h.timeout.Milliseconds())
	case word == "feed" && h.timer != nil:
		h.fed++
		h.timer.Reset(h.timeout)
	case word == "disarm" && h.timer != nil:
		h.timer.Stop()
		h.timer = nil
	}
	return ""
}

// bite resets the node.
func (h *hound) bite() {
	n := h.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hound != h {
		return // the power was cut meanwhile
	}
	h.mu.Lock()
	disarmed := h.timer == nil
	h.mu.Unlock()
	if disarmed {
		return
	}
	select {
	case n.resets <- n.powerCut():
	default: // no reader
	}
}

// close stops the watchdog when the node loses power.
func (h *hound) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.timer != nil {
		h.timer.Stop()
		h.timer = nil
	}
	h.listener.Close()
	if h.client != nil {
		h.client.Close()
	}
}
