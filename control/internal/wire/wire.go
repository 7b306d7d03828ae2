// Package wire has what the API's client and server must agree on: timeouts, size limits and socket permissions.
package wire

import (
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// PeerCredentials returns the process and user at the other end of a unix socket (SO_PEERCRED, unix(7)).
func PeerCredentials(c net.Conn) (*unix.Ucred, error) {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return nil, fmt.Errorf("%T is not a unix socket", c)
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return nil, err
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	return cred, errors.Join(err, credErr)
}

// Timeouts of a connection.
const (
	ReadTimeout       = 5 * time.Second  // to read a request
	WriteTimeout      = 5 * time.Second  // to write a response, or one event of a stream
	KeepaliveInterval = 10 * time.Second // between keepalives on an idle stream
)

// Timeouts of requests. The server enforces them, and the client waits a little longer.
const (
	QueryTimeout     = 10 * time.Second
	RequestTimeout   = 30 * time.Second               // for the cluster to store a request
	AgentTestTimeout = 10 * time.Minute               // for an operation run by hand; the agent's own timeout is shorter
	AlertTestTimeout = 5*time.Minute + 10*time.Second // the longest timeout of an alert, plus a margin
	DatabaseTimeout  = 30 * time.Second               // includes the wait for an election in progress
	DiagnoseTimeout  = 25 * time.Second               // for all nodes
	VolumeTimeout    = 25 * time.Second               // for a node to examine its disk
	RehearsalTimeout = 25 * time.Second               // for a node to say how far a rehearsal is
	RotateTimeout    = 3 * time.Minute
)

// MaxBodySize is the size limit of an ordinary request and of an error response, in bytes.
const MaxBodySize = 1 << 20

// AdminGroup is the Unix group that may use the main socket. Membership is equivalent to root: the API runs programs.
const AdminGroup = "haven"

// ReaderGroup is the Unix group of unprivileged readers. They have their own socket with only read-only routes,
// so they can neither give requests nor use up root's connections.
const ReaderGroup = "haven-read"

// RootAdvice is the part of a permission error that says who may use the whole API.
const RootAdvice = "run this as root. Members of group " + AdminGroup + " may also run it, but that gives them root access on every node"
