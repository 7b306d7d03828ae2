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
	conn             *net.UnixConn
	path             string
	effectiveTimeout time.Duration
}

func dialSocket(o *Options) (device, error) {
	ctx, cancel := context.WithTimeout(context.Background(), socketTimeout)
	defer cancel()
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, "unixpacket", o.Device)
	if err != nil {
		return nil, fmt.Errorf("connect to the watchdog socket %s: %w", o.Device, err)
	}
	s := &socket{conn: c.(*net.UnixConn), path: o.Device}
	uid, err := s.peerUID()
	if err == nil && uid != 0 && uid != uint32(os.Geteuid()) {
		err = fmt.Errorf("user %d is listening on it; the watchdog program has to run as root", uid)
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

// peerUID returns the user of the listening program (unix(7), SO_PEERCRED).
func (s *socket) peerUID() (uid uint32, err error) {
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var sockoptErr error
	err = raw.Control(func(fd uintptr) {
		var cred *unix.Ucred
		cred, sockoptErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if sockoptErr == nil {
			uid = cred.Uid
		}
	})
	return uid, errors.Join(err, sockoptErr)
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
		return fmt.Errorf("read its timeout: %w", wrapDisconnect(err))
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
	s.effectiveTimeout = time.Duration(ms) * time.Millisecond
	return nil
}

func (s *socket) timeout() (time.Duration, error) { return s.effectiveTimeout, nil }
func (s *socket) feed() error                     { return s.send(commandFeed) }

func (s *socket) send(command []byte) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(socketTimeout)); err != nil {
		return err
	}
	_, err := s.conn.Write(command)
	if err != nil {
		err = wrapDisconnect(err)
	}
	return err
}

// wrapDisconnect wraps errors that mean the listener has exited in errGone.
func wrapDisconnect(err error) error {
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
