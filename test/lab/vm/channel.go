package vm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"sync"

	"haven/test/lab/scenario"
)

// channel is the lab's end of a machine's virtio-serial port, for one boot. It is
// safe for concurrent use.
type channel struct {
	conn   net.Conn
	out    frameWriter
	ready  chan struct{} // closed when the machine listens
	closed chan struct{} // closed when the machine is off

	mu    sync.Mutex
	next  uint32
	calls map[uint32]chan frame
}

func newChannel(conn net.Conn) *channel {
	c := &channel{
		conn:   conn,
		out:    frameWriter{w: conn},
		ready:  make(chan struct{}),
		closed: make(chan struct{}),
		calls:  map[uint32]chan frame{},
	}
	go c.listen()
	return c
}

func (c *channel) listen() {
	defer close(c.closed)
	greeted := false
	for {
		m, err := readFrame(c.conn)
		if err != nil {
			return
		}
		switch m.kind {
		case frameHello:
			if !greeted {
				greeted = true
				close(c.ready)
			}
		case frameDone:
			c.mu.Lock()
			answer := c.calls[m.call]
			delete(c.calls, m.call)
			c.mu.Unlock()
			if answer != nil {
				answer <- m
			}
		}
	}
}

// await returns when the machine listens.
func (c *channel) await(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-c.closed:
		return scenario.ErrOff
	case <-ctx.Done():
		return fmt.Errorf("no program answers in the machine: %w", context.Cause(ctx))
	}
}

// call sends a request and waits for its result.
func (c *channel) call(ctx context.Context, k frameKind, body []byte) (result, []byte, error) {
	if err := c.await(ctx); err != nil {
		return result{}, nil, err
	}
	answer := make(chan frame, 1)
	c.mu.Lock()
	c.next++
	id := c.next
	c.calls[id] = answer
	c.mu.Unlock()

	// Write in the background: a paused machine does not read.
	sent := make(chan error, 1)
	go func() { sent <- c.out.write(frame{k, id, body}) }()
	for {
		select {
		case err := <-sent:
			if err != nil {
				return result{}, nil, scenario.ErrOff
			}
			sent = nil
		case m := <-answer:
			var r result
			out, err := unpack(m.body, &r)
			return r, out, err
		case <-c.closed:
			return result{}, nil, scenario.ErrOff
		case <-ctx.Done():
			c.mu.Lock()
			delete(c.calls, id)
			c.mu.Unlock()
			go func() { _ = c.out.write(frame{kind: frameKill, call: id}) }()
			return result{}, nil, context.Cause(ctx)
		}
	}
}

func (c *channel) run(ctx context.Context, script string) (string, int, error) {
	r, out, err := c.call(ctx, frameRun, []byte(script))
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return string(out), r.Code, err
}

func (c *channel) put(ctx context.Context, path string, content []byte, mode fs.FileMode) error {
	body, err := pack(putRequest{path, uint32(mode.Perm())}, content)
	if err != nil {
		return err
	}
	r, _, err := c.call(ctx, framePut, body)
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return err
}
