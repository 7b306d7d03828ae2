// Package watchdog manages a node's watchdog: the device that resets the
// machine when it is not fed for its timeout.
//
// The watchdog guarantees that an unreachable node has stopped. The device is fed until a deadline set by the core, and
// resets the node one timeout later. So this package never feeds past that deadline, and only Disarm stops the device:
// a daemon that is killed, panics or hangs leaves the device counting.
//
// The kernel feeds a device when it is closed, also by the death of the daemon. So after the deadline the daemon lowers
// the timeout second by second. A daemon that hangs cannot do that, and its successor sets the time that remains.
//
// # Devices
//
// A character device is a watchdog of the kernel (Linux Documentation/watchdog/watchdog-api.rst): hardware, or softdog
// on a machine without such hardware. The timeout is set and then read back, since drivers round. Drivers that only
// raise an alarm are refused. So are drivers without magic close, which stop counting when the daemon dies. drivers.go
// has what differs between drivers, above all those whose reset takes longer than the timeout that they report.
//
// A unix socket is a watchdog implemented by another program: the supervisor of a container or of a virtual machine,
// which kills the guest when the feeding stops. The program must run outside that guest. Such a watchdog is only as
// reliable as the program, so a warning is logged at each connection. A socket cannot be mistaken for a device of the
// kernel: the file type decides, a socket must be configured explicitly, and its listener must be root or the daemon's
// user. The tests use a program that kills all processes of a node.
//
// The protocol is packets of text on a socket of the type SOCK_SEQPACKET:
//
//	daemon: timeout 10000    requested milliseconds; 0: the socket's default. Starts the countdown
//	socket: timeout 10000    effective milliseconds
//	socket: busy             (instead) another daemon is connected
//	daemon: feed
//	daemon: disarm           stops the countdown; then the daemon closes
//
// A connection that ends without disarm feeds the watchdog, and leaves it counting. "timeout" may come again and feeds as well.
package watchdog
