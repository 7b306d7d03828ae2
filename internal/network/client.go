package network

import (
	"fmt"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// replyTimeout limits the wait for a reply that is lost. The kernel replies within the call that sends the request.
const replyTimeout = 10 * time.Second

// client is a netlink.Handle with a goroutine that makes all its calls. Each call has a buffer of 64 KiB on the stack.
// In a failover a thousand goroutines make calls at once, and all their stacks would grow (BenchmarkManyAddresses in
// agents/address).
type client struct {
	mu      sync.Mutex // held from a call to its result
	calls   chan func(*netlink.Handle) error
	results chan error
}

func openClient() (*client, error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	if err := h.SetSocketTimeout(replyTimeout); err != nil {
		h.Close()
		return nil, fmt.Errorf("set the netlink timeout: %w", err)
	}

	c := &client{calls: make(chan func(*netlink.Handle) error), results: make(chan error, 1)}
	go func() {
		defer h.Close()
		for call := range c.calls {
			c.results <- call(h)
		}
	}()
	return c, nil
}

// do runs a call and returns its error.
func (c *client) do(call func(*netlink.Handle) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls <- call
	return <-c.results
}

// close ends the goroutine, which closes the socket. It does nothing for nil.
func (c *client) close() {
	if c != nil {
		close(c.calls)
	}
}
