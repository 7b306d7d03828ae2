package watchdog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// socketTimeout is the timeout for each message on the socket.
const socketTimeout = time.Second

var (
	commandFeed   = []byte("feed")
	commandDisarm = []byte("disarm")
)

// socket is a watchdog that another program implements; see the package's description.
type socket struct {
	conn *net.UnixConn
	path string
	has  time.Duration
}

func dialSocket(o *Options) (device, error) {
	ctx, cancel := context.WithTimeout(context.Background(), socketTimeout)
	defer cancel()
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, "unixpacket", o.Device)
	if err != nil {
		return nil, fmt.Errorf("reach the program behind the socket %s: %w", o.Device, err)
	}
	s := &socket{conn: c.(*net.UnixConn), path: o.Device}
	uid, err := s.owner()
	if err == nil && uid != 0 && uid != uint32(os.Geteuid()) {
		err = fmt.Errorf("user %d listens there; the watchdog program has to run as root", uid)
	}
	if err == nil {
		err = s.setTimeout(o.Timeout)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("the program behind the socket %s: %w", o.Device, err)
	}
	if o.Log != nil {
		o.Log.Warn("the watchdog is a program behind a unix socket: it must run outside this node, and fencing is only as reliable as that program",
			"watchdog", s.String())
	}
	return s, nil
}

// owner returns the user of the listening program (unix(7), SO_PEERCRED).
func (s *socket) owner() (uid uint32, err error) {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		var cred *unix.Ucred
		cred, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if failed == nil {
			uid = cred.Uid
		}
	})
	return uid, errors.Join(err, failed)
}

func (s *socket) String() string { return "program behind the socket " + s.path }

func (s *socket) setTimeout(d time.Duration) error {
	if err := s.send([]byte("timeout " + strconv.FormatInt(d.Milliseconds(), 10))); err != nil {
		return err
	}
	if err := s.conn.SetReadDeadline(time.Now().Add(socketTimeout)); err != nil {
		return err
	}
	b := make([]byte, 64)
	n, err := s.conn.Read(b)
	if err != nil {
		return fmt.Errorf("read its timeout: %w", gone(err))
	}
	answer := string(b[:n])
	if answer == "busy" {
		return fmt.Errorf("another daemon is connected to it: %w", unix.EBUSY)
	}
	text, ok := strings.CutPrefix(answer, "timeout ")
	ms, err := strconv.ParseInt(text, 10, 32)
	if !ok || err != nil || ms <= 0 {
		return fmt.Errorf("it answered %q; expected: timeout MILLISECONDS", answer)
	}
	s.has = time.Duration(ms) * time.Millisecond
	return nil
}

func (s *socket) timeout() (time.Duration, error) { return s.has, nil }
func (s *socket) feed() error                     { return s.send(commandFeed) }

func (s *socket) send(word []byte) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(socketTimeout)); err != nil {
		return err
	}
	_, err := s.conn.Write(word)
	if err != nil {
		err = gone(err)
	}
	return err
}

// gone wraps errors that mean the listener has exited in errGone.
func gone(err error) error {
	for _, e := range []error{unix.EPIPE, unix.ECONNRESET, unix.ENOTCONN} {
		if errors.Is(err, e) {
			return fmt.Errorf("%w: %w", errGone, err)
		}
	}
	return err
}

func (s *socket) close(disarm bool) (err error) {
	if disarm {
		err = s.send(commandDisarm)
	}
	if e := s.conn.Close(); err == nil {
		err = e
	}
	return err
}
