package ipvs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Commands and attributes of linux/ip_vs.h that moby/ipvs does not have.
const (
	cmdNewDaemon = 9
	cmdDelDaemon = 10
	cmdGetDaemon = 11

	attrDaemon = 3 // of a command

	attrDaemonState     = 1
	attrDaemonInterface = 2
	attrDaemonID        = 3

	stateMaster = 1
	stateBackup = 2

	genlVersion = 1 // of IPVS

	stopTimeout = 200 * time.Millisecond
)

// genlSocket is a generic netlink socket. One goroutine at a time uses it.
type genlSocket struct {
	handle *nl.SocketHandle
}

// openGeneric opens one in a network namespace; empty: in the thread's.
func openGeneric(namespace string) (*genlSocket, error) {
	ns := netns.None()
	if namespace != "" {
		var err error
		ns, err = netns.GetFromPath(namespace)
		if err != nil {
			return nil, fmt.Errorf("open the network namespace %s: %w", namespace, err)
		}
		defer ns.Close()
	}
	s, err := nl.GetNetlinkSocketAt(ns, netns.None(), unix.NETLINK_GENERIC)
	if err != nil {
		return nil, fmt.Errorf("open a generic netlink socket: %w", err)
	}
	g := &genlSocket{&nl.SocketHandle{Socket: s}}
	if err := g.setTimeout(callTimeout); err != nil {
		s.Close()
		return nil, err
	}
	return g, nil
}

func (g *genlSocket) setTimeout(d time.Duration) error {
	tv := unix.NsecToTimeval(d.Nanoseconds())
	if err := errors.Join(g.handle.Socket.SetSendTimeout(&tv), g.handle.Socket.SetReceiveTimeout(&tv)); err != nil {
		return fmt.Errorf("set the netlink timeout: %w", err)
	}
	return nil
}

func (g *genlSocket) close() { g.handle.Socket.Close() }

func (g *genlSocket) request(family uint16, command, version uint8, flags int, attrs ...*nl.RtAttr) ([][]byte, error) {
	req := nl.NewNetlinkRequest(int(family), flags)
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_GENERIC: g.handle}
	req.AddData(&nl.Genlmsg{Command: command, Version: version})
	for _, a := range attrs {
		req.AddData(a)
	}
	return req.Execute(unix.NETLINK_GENERIC, 0)
}

// family returns the generic netlink family id of IPVS, or 0 if IPVS is not
// loaded.
func (g *genlSocket) family() (uint16, error) {
	answers, err := g.request(nl.GENL_ID_CTRL, nl.GENL_CTRL_CMD_GETFAMILY, nl.GENL_CTRL_VERSION, unix.NLM_F_ACK,
		nl.NewRtAttr(nl.GENL_CTRL_ATTR_FAMILY_NAME, nl.ZeroTerminated("IPVS")))
	if errors.Is(err, unix.ENOENT) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("ask the kernel for IPVS: %w", err)
	}
	for _, a := range answers {
		id, err := parseFamily(a)
		if err != nil {
			return 0, fmt.Errorf("ask the kernel for IPVS: %w", err)
		}
		if id != 0 {
			return id, nil
		}
	}
	return 0, errors.New("ask the kernel for IPVS: the answer has no number")
}

func parseFamily(message []byte) (uint16, error) {
	attrs, err := attributes(message)
	for _, a := range attrs {
		if a.kind == nl.GENL_CTRL_ATTR_FAMILY_ID && len(a.value) >= 2 {
			return binary.NativeEndian.Uint16(a.value), nil
		}
	}
	return 0, err
}

// daemons lists the synchronisation daemons.
func (g *genlSocket) daemons(family uint16) (Sync, error) {
	answers, err := g.request(family, cmdGetDaemon, genlVersion, unix.NLM_F_DUMP)
	if err != nil {
		return Sync{}, err
	}
	var s Sync
	for _, a := range answers {
		if err := parseDaemon(a, &s); err != nil {
			return Sync{}, err
		}
	}
	return s, nil
}

// parseDaemon adds the daemon in one message to s.
func parseDaemon(message []byte, s *Sync) error {
	attrs, err := attributes(message)
	if err != nil {
		return err
	}
	for _, a := range attrs {
		if a.kind != attrDaemon {
			continue
		}
		inner, err := parseAttributes(a.value)
		if err != nil {
			return fmt.Errorf("read a daemon of the kernel: %w", err)
		}
		var d Daemon
		var state uint32
		for _, b := range inner {
			switch {
			case b.kind == attrDaemonState && len(b.value) >= 4:
				state = binary.NativeEndian.Uint32(b.value)
			case b.kind == attrDaemonInterface:
				d.Interface = unix.ByteSliceToString(b.value)
			case b.kind == attrDaemonID && len(b.value) >= 4:
				d.ID = int(binary.NativeEndian.Uint32(b.value))
			}
		}
		switch state {
		case stateMaster:
			s.Master = &d
		case stateBackup:
			s.Backup = &d
		default:
			return fmt.Errorf("the kernel listed a daemon in the state %d, which is neither master nor backup", state)
		}
	}
	return nil
}

func (g *genlSocket) startDaemon(family uint16, r Role, d Daemon) error {
	a := daemonAttr(r)
	a.AddRtAttr(attrDaemonInterface, nl.ZeroTerminated(d.Interface))
	a.AddRtAttr(attrDaemonID, nl.Uint32Attr(uint32(d.ID)))
	_, err := g.request(family, cmdNewDaemon, genlVersion, unix.NLM_F_ACK, a)
	return err
}

// stopDaemon uses a short timeout. The kernel handles a request
// synchronously, so the answer comes at once or never. There is none if the
// daemon's thread has not run yet: the result is EINTR, which netlink does
// not acknowledge. The list of daemons then shows whether it stopped.
func (g *genlSocket) stopDaemon(family uint16, r Role) error {
	if err := g.setTimeout(stopTimeout); err != nil {
		return err
	}
	_, err := g.request(family, cmdDelDaemon, genlVersion, unix.NLM_F_ACK, daemonAttr(r))
	if again := g.setTimeout(callTimeout); again != nil {
		return again
	}
	if !errors.Is(err, unix.EAGAIN) {
		return err
	}
	s, listErr := g.daemons(family)
	if listErr != nil || s.Of(r) != nil {
		return errors.Join(err, listErr)
	}
	return nil
}

func daemonAttr(r Role) *nl.RtAttr {
	state := uint32(stateMaster)
	if r == Backup {
		state = stateBackup
	}
	a := nl.NewRtAttr(attrDaemon, nil)
	a.AddRtAttr(attrDaemonState, nl.Uint32Attr(state))
	return a
}

// attribute is a netlink attribute.
type attribute struct {
	kind  uint16 // without the flag bits
	value []byte
}

// attributes returns the netlink attributes after a message's header.
func attributes(message []byte) ([]attribute, error) {
	if len(message) < nl.SizeofGenlmsg {
		return nil, fmt.Errorf("a netlink message of %d bytes is too short", len(message))
	}
	return parseAttributes(message[nl.SizeofGenlmsg:])
}

// parseAttributes replaces nl.ParseRouteAttr, which panics on a truncated
// attribute.
func parseAttributes(b []byte) ([]attribute, error) {
	var list []attribute
	for len(b) >= unix.NLA_HDRLEN {
		length := int(binary.NativeEndian.Uint16(b))
		if length < unix.NLA_HDRLEN || length > len(b) {
			return nil, fmt.Errorf("a netlink attribute of %d bytes in a message with %d bytes left", length, len(b))
		}
		kind := binary.NativeEndian.Uint16(b[2:]) & nl.NLA_TYPE_MASK
		list = append(list, attribute{kind, b[unix.NLA_HDRLEN:length]})
		aligned := (length + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		b = b[min(len(b), aligned):]
	}
	return list, nil
}
