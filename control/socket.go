package control

import (
	"net"
	"strings"

	"haven/control/internal/wire"
)

// DefaultSocket is the default path of the daemon's socket.
const DefaultSocket = "/run/haven/haven.sock"

// RemovedFile is the file in the state directory in which a daemon notes that its node has been
// removed from the cluster. It has a message for the operator.
const RemovedFile = "removed"

// DaemonPID returns the process that listens at a socket, or 0.
func DaemonPID(socket string) int {
	c, err := net.Dial("unix", socket) // Dial fails at once if the backlog is full
	if err != nil {
		return 0
	}
	defer c.Close()
	cred, err := wire.PeerCredentials(c)
	if err != nil {
		return 0
	}
	return int(cred.Pid)
}

// ReaderSocket returns the path of the readers' socket of the daemon at socket: haven-read.sock for haven.sock.
func ReaderSocket(socket string) string { return strings.TrimSuffix(socket, ".sock") + "-read.sock" }
