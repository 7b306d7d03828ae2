package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"haven/test/lab/nspawn"
)

const (
	// tick is the interval of the requests, and so the resolution of all figures.
	tick = 200 * time.Millisecond
	// patience is how long the client waits for an answer.
	patience = time.Second
)

// fetch requests a page on a new connection, and returns the name of the host that has answered.
func fetch(ctx context.Context, from *nspawn.Host, address string) (server string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
	if err != nil {
		return "", err
	}
	dial := func(context.Context, string, string) (net.Conn, error) { return from.Dial(ctx, net.Dialer{}, address) }
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s answers with %s", address, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// answers has the host that has answered the request of each tick, or "" if none has.
type answers []string

func (a answers) downtime() (total time.Duration) {
	for _, server := range a {
		if server == "" {
			total += tick
		}
	}
	return total
}

// moves counts how often another host has answered than before.
func (a answers) moves() (count int) {
	previous := ""
	for _, server := range a {
		if server == "" {
			continue
		}
		if previous != "" && server != previous {
			count++
		}
		previous = server
	}
	return count
}

// String lists who has answered from which second on.
func (a answers) String() string {
	text := ""
	for i, server := range a {
		if i > 0 && server == a[i-1] {
			continue
		}
		if server == "" {
			server = "down"
		}
		text += fmt.Sprintf(" %.1f:%s", (time.Duration(i) * tick).Seconds(), server)
	}
	return text
}

// client requests a page from each of its addresses at every tick. All share the ticks, so a stall of the lab's machine
// costs the cluster and the single server the same.
type client struct {
	host    *nspawn.Host
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu          sync.Mutex
	answers     map[string]answers   // by address; may be read without the lock after stop
	lastFailure map[string]time.Time // by address
}

func startClient(ctx context.Context, host *nspawn.Host, addresses []string) *client {
	polling, cancel := context.WithCancel(ctx)
	c := &client{host: host, cancel: cancel, answers: map[string]answers{}, lastFailure: map[string]time.Time{}}
	c.running.Go(func() {
		ticker := time.NewTicker(tick)
		defer ticker.Stop()
		for ; polling.Err() == nil; <-ticker.C {
			for _, address := range addresses {
				c.request(ctx, address)
			}
		}
	})
	return c
}

// request begins a request, and does not wait for its answer.
func (c *client) request(ctx context.Context, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	position := len(c.answers[address])
	c.answers[address] = append(c.answers[address], "")
	c.running.Go(func() {
		server, err := fetch(ctx, c.host, address)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil {
			c.lastFailure[address] = time.Now()
			return
		}
		c.answers[address][position] = server
	})
}

// checkServedSince returns an error if a request has failed since a time.
func (c *client) checkServedSince(since time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for address, failed := range c.lastFailure {
		if failed.After(since) {
			return fmt.Errorf("%s does not answer", address)
		}
	}
	return nil
}

// stop waits for the answers to the last requests. It may be called more than once.
func (c *client) stop() {
	c.cancel()
	c.running.Wait()
}
