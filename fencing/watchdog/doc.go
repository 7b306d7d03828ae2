// Package watchdog manages a node's watchdog: the device that resets the
// machine when it is not fed for its timeout.
//
// The watchdog guarantees that an unreachable node has stopped. It is fed
// until a deadline set by the core, and resets the node one timeout later. So
// this package never feeds past that deadline, and only Disarm stops the
// device: a daemon that is killed, panics or hangs leaves it counting.
//
// # Devices
//
// A character device is a watchdog of the kernel (Linux
// Documentation/watchdog/watchdog-api.rst): hardware, or softdog where there
// is none. Its timeout is read back after it is set, since drivers round.
// Drivers that only raise an alarm are refused. So are drivers without magic
// close, which stop counting when the daemon dies.
//
// A unix socket is a watchdog implemented by another program: the supervisor
// of a container or of a virtual machine, which kills the guest when it is
// not fed. It must run outside that guest. It is only as good as that
// program, and a warning is logged each time. It cannot be mistaken for a
// device of the kernel: the file type decides, a socket must be configured
// explicitly, and its listener must be root or the daemon's user. The tests
// work with one that kills all processes of a node.
//
// The protocol is packets of text on a socket of the type SOCK_SEQPACKET:
//
//	daemon: timeout 10000    requested milliseconds; 0: the socket's default. Starts the countdown
//	socket: timeout 10000    effective milliseconds
//	socket: busy             (instead) another daemon is connected
//	daemon: feed
//	daemon: disarm           stops the countdown; then the daemon closes
//
// A connection that ends without disarm leaves it counting. "timeout" may
// come again and feeds as well.
package watchdog
