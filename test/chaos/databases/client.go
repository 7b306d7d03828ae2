package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
)

// clientHost is the host from which the application connects.
const clientHost = "c1"

// virtualIP is used in place of a node's name to address the group's virtual IP.
const virtualIP = "the virtual IP"

const (
	dialTimeout  = 200 * time.Millisecond // a lost SYN would be sent again only after 1 s
	shortTimeout = time.Second            // for most writers
	longTimeout  = 30 * time.Second       // for writers that must see a commit that is released long after it was sent
)

// client is the application. It runs in this program, and connects from a host of the lab.
type client struct {
	host      *nspawn.Host
	engine    *engine
	addresses map[string]netip.Addr // by host name, or virtualIP
	ledger    ledger
	last      atomic.Int64 // the highest number that has been sent
	writers   sync.WaitGroup
	cancel    context.CancelFunc // ends the writers
}

func (c *client) connect(ctx context.Context, to string) (session, error) {
	// TCP keepalives end a connection to a host that has lost power.
	dialer := net.Dialer{
		Timeout:         dialTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 30},
	}
	conn, err := c.host.Dial(ctx, dialer, netip.AddrPortFrom(c.addresses[to], c.engine.port).String())
	if err != nil {
		return nil, err
	}
	s, err := c.engine.login(ctx, conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return s, nil
}

// startWriters starts two writers for each node, and two for the virtual IP if there is one. pause is the interval
// between two rows of the fastest writers.
func (c *client) startWriters(ctx context.Context, nodes []string, pause time.Duration) {
	ctx, c.cancel = context.WithCancel(ctx)
	for _, node := range nodes {
		c.startWriter(ctx, node, pause, shortTimeout)
		c.startWriter(ctx, node, 200*time.Millisecond, longTimeout)
	}
	if _, ok := c.addresses[virtualIP]; ok {
		c.startWriter(ctx, virtualIP, pause, shortTimeout)
		c.startWriter(ctx, virtualIP, 2*pause, shortTimeout)
	}
}

// stopWriters ends the writers, and waits for them. It may be called again, or without writers.
func (c *client) stopWriters() {
	if c.cancel != nil {
		c.cancel()
	}
	c.writers.Wait()
}

// startWriter starts a writer that sends one number after the other, with a pause between them, until the context ends.
// It never retries a number: an unanswered write may still take effect, even after a query has not found it.
func (c *client) startWriter(ctx context.Context, to string, pause, timeout time.Duration) {
	c.writers.Go(func() {
		for process.Pause(ctx, pause) == nil {
			login, cancel := context.WithTimeout(ctx, timeout)
			opened := time.Now()
			s, err := c.connect(login, to)
			cancel()
			if err == nil {
				c.writeLoop(ctx, s, write{to: to, opened: opened}, pause, timeout)
				s.close()
			}
		}
	})
}

// writeLoop writes until the session fails. It stays connected to a node that refuses writes, to see its promotion.
func (c *client) writeLoop(ctx context.Context, s session, w write, pause, timeout time.Duration) {
	for {
		w.number = c.last.Add(1)
		w.sent = time.Now()
		one, cancel := context.WithTimeout(ctx, timeout)
		insert := c.engine.inserts[w.number%int64(len(c.engine.inserts))]
		_, err := s.query(one, fmt.Sprintf(insert, w.number))
		cancel()
		switch {
		case err == nil:
			w.previous = c.ledger.add(w)
		case errors.Is(err, errRefused) && w.to != virtualIP:
			w.previous = time.Time{}
		default:
			return
		}
		if process.Pause(ctx, pause) != nil {
			return
		}
	}
}

// query sends one statement to a host's server, in a session of its own.
func (c *client) query(ctx context.Context, host, statement string, timeout time.Duration) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := c.connect(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", host, err)
	}
	defer s.close()
	numbers, err := s.query(ctx, statement)
	if err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w", host, err)
	}
	return numbers, nil
}

// rows counts how often a host's server has each number.
func (c *client) rows(ctx context.Context, host string) (map[int64]int, error) {
	numbers, err := c.query(ctx, host, c.engine.list, 10*time.Second)
	if err != nil {
		return nil, err
	}
	rows := make(map[int64]int, len(numbers))
	for _, n := range numbers {
		rows[n]++
	}
	return rows, nil
}
