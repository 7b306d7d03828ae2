package checks

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"haven/config"
)

func init() {
	register(config.CheckSimpleTCP, func(t Target, _ Options) (Probe, error) {
		dial, err := plain(t)
		if err != nil {
			return nil, err
		}
		m, err := newMatcher(t.Check)
		if err != nil {
			return nil, err
		}
		return ProbeFunc(func(ctx context.Context) Result {
			conn, err := dial(ctx)
			if err != nil {
				return resultOf(err)
			}
			defer conn.Close()
			return resultOf(simpleTalk(conn, t.Check.Send, m))
		}), nil
	})
}

const (
	// Up to matchAlways bytes, the answer is matched after every read. A longer
	// one is matched when it has grown by an eighth, after matchEvery, and at its
	// end. Otherwise an answer in single bytes would take quadratic time.
	matchAlways = 4 << 10
	matchEvery  = 100 * time.Millisecond
)

// simpleTalk sends a text, closes the writing side, and reads until the
// answer matches. The server is then up, even if it keeps sending. Without an
// expectation, any byte is enough.
func simpleTalk(conn net.Conn, send string, m matcher) error {
	if send != "" {
		if _, err := io.WriteString(conn, send); err != nil {
			return step("sending", err)
		}
	}
	if err := closeWrite(conn); err != nil {
		return step("sending", err)
	}
	var (
		text    []byte
		part    = make([]byte, 4<<10)
		matched int       // length of text at the last match attempt
		when    time.Time // time of that attempt
	)
	for {
		n, err := conn.Read(part)
		text = append(text, part[:n]...)
		end := err != nil
		matchDue := len(text) <= matchAlways || len(text) > matched+matched/8 || time.Since(when) >= matchEvery
		if len(text) > 0 && (end || matchDue) {
			wrong := m.check(text)
			switch {
			case wrong == nil:
				return nil
			case errors.Is(err, io.EOF):
				return wrong
			}
			matched = len(text)
			when = time.Now()
		}
		if end {
			if len(text) == 0 {
				return step("waiting for an answer", err)
			}
			return step("the answer so far, "+excerpt(text)+", is not what is expected, then", err)
		}
	}
}

// closeWrite closes the writing side of a connection that has one.
func closeWrite(conn net.Conn) error {
	if l, ok := conn.(*limited); ok {
		conn = l.Conn
	}
	if c, ok := conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}
