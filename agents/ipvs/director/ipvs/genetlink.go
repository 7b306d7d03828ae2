package ipvs

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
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
)

// generic is this package's use of generic netlink beside moby/ipvs. One goroutine at a time uses it.
//
// This package builds the messages itself, because neither moby/ipvs nor vishvananda/netlink has the synchronisation
// daemons.
type generic struct {
	socket *rawnetlink.Socket
}

// openNamespace opens the file of a network namespace. For an empty path it returns netns.None, which stands for the
// thread's namespace. The caller closes the handle.
func openNamespace(path string) (netns.NsHandle, error) {
	if path == "" {
		return netns.None(), nil
	}
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return ns, fmt.Errorf("open the network namespace %s: %w", path, err)
	}
	return ns, nil
}

// lookUpFamily returns the generic netlink family id of IPVS, or 0 if IPVS is not loaded.
func lookUpFamily(namespace string) (uint16, error) {
	ns, err := openNamespace(namespace)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_GENERIC)
	if err != nil {
		return 0, fmt.Errorf("open a generic netlink socket: %w", err)
	}
	defer h.Close()
	if err := h.SetSocketTimeout(callTimeout); err != nil {
		return 0, fmt.Errorf("set the netlink timeout: %w", err)
	}

	family, err := h.GenlFamilyGet("IPVS")
	if errors.Is(err, unix.ENOENT) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("look up IPVS in the kernel: %w", err)
	}
	return family.ID, nil
}

// openGeneric opens the socket in a network namespace, or in the thread's namespace if the path is empty.
func openGeneric(namespace string) (*generic, error) {
	ns, err := openNamespace(namespace)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	s, err := rawnetlink.Open(unix.NETLINK_GENERIC, ns)
	if err != nil {
		return nil, err
	}
	return &generic{socket: s}, nil
}

func (g *generic) close() { g.socket.Close() }

func newRequest(family uint16, command uint8, flags int, attrs ...*nl.RtAttr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(int(family), flags)
	req.AddData(&nl.Genlmsg{Command: command, Version: genlVersion})
	for _, a := range attrs {
		req.AddData(a)
	}
	return req
}

// daemons lists the synchronisation daemons.
func (g *generic) daemons(family uint16) (Sync, error) {
	var s Sync
	var parseErr error
	err := g.socket.Execute(newRequest(family, cmdGetDaemon, unix.NLM_F_DUMP), func(message []byte) bool {
		parseErr = parseDaemon(message, &s)
		return parseErr == nil
	})
	if err := errors.Join(err, parseErr); err != nil {
		return Sync{}, err
	}
	return s, nil
}

// parseDaemon adds the daemon in one message to s.
func parseDaemon(message []byte, s *Sync) error {
	if len(message) < nl.SizeofGenlmsg {
		return fmt.Errorf("a netlink message of %d bytes is too short", len(message))
	}
	outer, err := rawnetlink.Attributes(message[nl.SizeofGenlmsg:])
	if err != nil || outer[attrDaemon] == nil {
		return err
	}
	fields, err := rawnetlink.Attributes(outer[attrDaemon])
	if err != nil {
		return fmt.Errorf("read an IPVS sync daemon: %w", err)
	}

	d := &Daemon{
		Interface: unix.ByteSliceToString(fields[attrDaemonInterface]),
		ID:        int(rawnetlink.Uint32(fields[attrDaemonID])),
	}
	switch state := rawnetlink.Uint32(fields[attrDaemonState]); state {
	case stateMaster:
		s.Master = d
	case stateBackup:
		s.Backup = d
	default:
		return fmt.Errorf("the kernel listed a daemon in the state %d, which is neither master nor backup", state)
	}
	return nil
}

func (g *generic) startDaemon(family uint16, r Role, d Daemon) error {
	a := daemonAttr(r)
	a.AddRtAttr(attrDaemonInterface, nl.ZeroTerminated(d.Interface))
	a.AddRtAttr(attrDaemonID, nl.Uint32Attr(uint32(d.ID)))
	return g.socket.Execute(newRequest(family, cmdNewDaemon, unix.NLM_F_ACK, a), nil)
}

// stopDaemon gets no answer if the daemon's thread has not run yet: the result is EINTR, which netlink does not
// acknowledge. The list of daemons then shows whether the daemon stopped.
func (g *generic) stopDaemon(family uint16, r Role) error {
	err := g.socket.Execute(newRequest(family, cmdDelDaemon, unix.NLM_F_ACK, daemonAttr(r)), nil)
	if !errors.Is(err, rawnetlink.ErrNoReply) {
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
