package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
)

const (
	// tick is the interval of the new requests and of the events, and so the resolution of all figures.
	tick = 100 * time.Millisecond
	// patience is how long the client may have to wait for an answer or an event, and still count as served.
	patience = time.Second
	// readTimeout is how long the open connection may be silent before the client gives it up.
	readTimeout = 10 * time.Second
	// reconnectTimeout is short, so that a lost SYN does not keep the open connection closed for a second.
	reconnectTimeout = 2 * tick
)

// client makes a request on a new connection at every tick. It also keeps one connection open for events, on
// which it sends nothing, not even TCP keepalives. It opens a new one when that connection is closed, reset, or
// silent for readTimeout.
type client struct {
	host    *nspawn.Host
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu           sync.Mutex
	observations observations // may be read without the lock after stop
}

func startClient(ctx context.Context, host *nspawn.Host) *client {
	ctx, cancel := context.WithCancel(ctx)
	c := &client{host: host, cancel: cancel}
	c.running.Go(func() {
		ticker := time.NewTicker(tick)
		defer ticker.Stop()
		for ctx.Err() == nil {
			c.running.Go(func() { c.request(ctx) })
			<-ticker.C
		}
	})
	c.running.Go(func() {
		for process.Pause(ctx, tick) == nil {
			c.receiveEvents(ctx)
		}
	})
	return c
}

// stop ends the client's connections. It may be called more than once.
func (c *client) stop() {
	c.cancel()
	c.running.Wait()
}

// awaitService waits until an answer and an event have arrived.
func (c *client) awaitService(ctx context.Context) error {
	const timeout = 30 * time.Second
	isServed, err := process.Await(ctx, timeout, func() (bool, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		answered := slices.ContainsFunc(c.observations.requests, func(r request) bool { return r.answered })
		return answered && len(c.observations.events) > 0, nil
	})
	if err == nil && !isServed {
		err = fmt.Errorf("the client has received no answer or no event within %s", timeout)
	}
	return err
}

func (c *client) request(ctx context.Context) {
	sent := time.Now()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := c.get(ctx, "/shop.html", patience, func() {})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observations.requests = append(c.observations.requests, request{sent: sent, answered: err == nil})
}

// receiveEvents records events until the connection ends.
func (c *client) receiveEvents(ctx context.Context) {
	_ = c.get(ctx, "/events", reconnectTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.observations.events = append(c.observations.events, time.Now())
	})
}

// get fetches a page on a new connection, and calls received for each line of its body.
func (c *client) get(ctx context.Context, path string, connectTimeout time.Duration, received func()) error {
	conn, err := c.host.Dial(ctx, net.Dialer{Timeout: connectTimeout, KeepAlive: -1}, serviceAddress+":80")
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	silence := time.AfterFunc(readTimeout, func() { conn.Close() })
	defer silence.Stop()

	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		silence.Reset(readTimeout)
		received()
	}
	return lines.Err()
}
