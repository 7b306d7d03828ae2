package checks

import (
	"errors"
	"io"
	"net"
	"time"

	"haven/config"
)

func init() {
	register(config.CheckSimpleTCP, func(t Target, _ Options) (Probe, error) {
		m, err := newMatcher(t.Check)
		if err != nil {
			return nil, err
		}
		return dialogueProbe(t, func(conn net.Conn) error { return checkSimpleTCP(conn, t.Check.Send, m) })
	})
}

const (
	// Up to matchAlways bytes, the answer is matched after every read. A longer answer is matched when it has grown by
	// an eighth, after matchInterval, and at its end. Otherwise an answer in single bytes would take quadratic time.
	matchAlways   = 4 << 10
	matchInterval = 100 * time.Millisecond
)

// checkSimpleTCP sends a text, closes the writing side, and reads until the
// answer matches. The server is then up, even if it keeps sending. Without an
// expectation, any byte is enough.
func checkSimpleTCP(conn net.Conn, send string, m matcher) error {
	if send != "" {
		if _, err := io.WriteString(conn, send); err != nil {
			return stepError("sending", err)
		}
	}
	if err := closeWrite(conn); err != nil {
		return stepError("sending", err)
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
		matchDue := len(text) <= matchAlways || len(text) > matched+matched/8 || time.Since(when) >= matchInterval
		if len(text) > 0 && (end || matchDue) {
			mismatch := m.check(text)
			switch {
			case mismatch == nil:
				return nil
			case errors.Is(err, io.EOF):
				return mismatch
			}
			matched = len(text)
			when = time.Now()
		}
		if end {
			if len(text) == 0 {
				return stepError("waiting for an answer", err)
			}
			return stepError("received "+excerpt(text)+", which does not match; waiting for more", err)
		}
	}
}

// closeWrite closes the writing side of a connection that has one.
func closeWrite(conn net.Conn) error {
	if l, ok := conn.(*limitedConn); ok {
		conn = l.Conn
	}
	if c, ok := conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}
