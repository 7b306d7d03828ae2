package drill

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// heldConnections is how many connections a drill keeps open across a move.
const heldConnections = 5

// Connections says what has become of the connections that were open during a move.
type Connections struct {
	// Held is the number of idle connections that the drill has opened before the move.
	Held int `json:"held"`
	// Survived is how many of them were still open after it.
	Survived int `json:"survived"`
}

// String describes the result for operators.
func (c Connections) String() string {
	switch c.Survived {
	case c.Held:
		return fmt.Sprintf("all %d open connections survived", c.Held)
	case 0:
		return fmt.Sprintf("all %d open connections were lost", c.Held)
	}
	return fmt.Sprintf("%d of %d open connections were lost", c.Held-c.Survived, c.Held)
}

// holder keeps idle connections open. nil has none.
type holder struct {
	connections []net.Conn
	ended       atomic.Int32
}

// hold opens the connections to address:port. It leaves out those that fail, because the prober reports that.
func hold(ctx context.Context, address string) *holder {
	// A connection that has ended without a reset fails its keepalive.
	dialer := net.Dialer{
		Timeout:         probeTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 1},
	}
	h := new(holder)
	for range heldConnections {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			break
		}
		h.connections = append(h.connections, conn)
		go func() {
			_, _ = io.Copy(io.Discard, conn) // a server may send a greeting
			h.ended.Add(1)
		}()
	}
	return h
}

// release closes the connections, and returns what had become of them, or nil if there were none. It can be repeated.
func (h *holder) release() *Connections {
	if h == nil || len(h.connections) == 0 {
		return nil
	}
	result := &Connections{Held: len(h.connections), Survived: len(h.connections) - int(h.ended.Load())}
	for _, conn := range h.connections {
		conn.Close()
	}
	h.connections = nil
	return result
}
