package scenario

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
)

// Open builds a lab and returns when every host of it has booted and
// [Host.Run] works on each. When it fails, nothing is left behind.
type Open func(ctx context.Context, t Topology) (Lab, error)

// Lab is a running network of hosts, whatever they are made of. Its methods
// and those of its hosts may be called from several goroutines.
type Lab interface {
	// Host returns the named node, witness or client, or an error.
	Host(name string) (Host, error)
	// Close ends every host and removes what the lab made. It is idempotent.
	Close() error
}

// ErrOff is wrapped by Host.Run and Host.Put when the host has no power, or has
// turned itself off.
var ErrOff = errors.New("the host is off")

// Host is one machine of a lab: a node, a witness or a client.
type Host interface {
	Name() string
	// Run runs a script with /bin/sh -c in the host, as root, from /, without
	// standard input. It returns the combined output and the exit code (128+N
	// after signal N). An error means that the result is unknown: the host is
	// off, or the context ended and the script was killed. On a paused host Run
	// blocks.
	Run(ctx context.Context, script string) (out string, code int, err error)
	// Put writes a file atomically and creates its parent directories. Once it
	// has returned, files below /etc, /usr, /var (except /var/run) and /root
	// survive a power cut.
	Put(ctx context.Context, path string, content []byte, mode fs.FileMode) error
	// PowerCut pulls the host's plug: no further packet leaves, and on return all
	// its processes are dead. The disks keep what the host's kernel had written.
	// It is idempotent.
	PowerCut() error
	// PowerOn boots a host that is off (it may have turned itself off, as with
	// `systemctl poweroff`), with the disks it had, and returns when Run works.
	PowerOn(ctx context.Context) error
	// Pause freezes all processes of the host, and Resume thaws them.
	Pause() error
	Resume() error
	// Cut unplugs the host's cable from a link (numbered from 1), and Join plugs
	// it back in. A cut survives a reboot.
	Cut(link int) error
	Join(link int) error
	// Console returns the host's console output since the lab was opened.
	Console() string
}

// Interactive is implemented by hosts on which a user can open a shell.
type Interactive interface {
	// Shell returns the command that opens it, from the machine that runs the
	// lab.
	Shell() string
}

// Reachable is a Host whose control socket the player can open itself. Polling the status there takes a small part of the
// processor time of a shell and a command.
type Reachable interface {
	// ControlSocket returns the path of the daemon's socket, on the machine that runs the lab.
	ControlSocket() string
}

// Topology describes the hosts and links of a lab. Names are host names:
// letters, digits, dashes and underscores.
type Topology struct {
	Nodes     []string // run groups
	Witnesses []string // vote, and run none
	Clients   []string // watch and use from outside; no daemon runs there
	// Links is the number of networks that all hosts share, 1 to 3.
	Links int
	// Disks are extra empty disks of a host, in bytes: /dev/disk/by-id/virtio-disk1,
	// disk2, … where the lab has disks.
	Disks map[string][]int64
	// SharedDisk is an empty disk that all nodes have as SharedDiskPath. The zero value means none.
	SharedDisk SharedDisk
	// Debian is the release of every host, such as 13, and then older releases whose packages can be
	// installed too, as after a dist-upgrade. If it is empty, the lab chooses.
	Debian []int
	// Packages are additional Debian packages for every host.
	Packages []string
	// MySQL installs MySQL 8.4 on every host, in the layout of Oracle's rpm. Only the systemd lab can do that.
	MySQL bool
	// SELinux is the path of a policy module in CIL. If it is set, nodes and witnesses enforce Debian's policy with
	// that module. Only the kernel lab can do that, and only with the kernel's own modules.
	SELinux string
	// Watchdogs are the emulated watchdog devices, by host. Only the kernel lab has them. Any host there can load softdog.
	Watchdogs map[string]Watchdog
}

// Watchdog is a watchdog device that QEMU emulates. The host loads the kernel's driver for it at each boot.
type Watchdog string

// The watchdog devices.
const (
	WatchdogI6300ESB Watchdog = "i6300esb"
	WatchdogIB700    Watchdog = "ib700"
	WatchdogIPMI     Watchdog = "ipmi"
	// WatchdogTCO is the timer of the q35 chipset.
	WatchdogTCO Watchdog = "itco"
	// WatchdogTCONoReset is that timer on a board that forbids the reset, as the machine types up to pc-q35-7.2 do.
	WatchdogTCONoReset Watchdog = "itco-no-reset"
)

// Watchdogs lists the watchdog devices.
var Watchdogs = []Watchdog{WatchdogI6300ESB, WatchdogIB700, WatchdogIPMI, WatchdogTCO, WatchdogTCONoReset}

// SharedDisk is a disk that a client exports over iSCSI, on the last link. It does not come back if that client is
// switched off.
type SharedDisk struct {
	Target string // the client
	Size   int64  // in bytes
}

// SharedDiskPath is the name of the SharedDisk on the nodes.
const SharedDiskPath = "/dev/disk/by-id/wwn-0x60014050123456789abcdef012345678"

// Hosts are all names: nodes, witnesses, clients. A host's place in this list
// is its number.
func (t Topology) Hosts() []string {
	list := append([]string{}, t.Nodes...)
	list = append(list, t.Witnesses...)
	return append(list, t.Clients...)
}

// Members are the hosts that havend runs on: nodes and witnesses.
func (t Topology) Members() []string { return t.Hosts()[:len(t.Nodes)+len(t.Witnesses)] }

// Prefix is the network of a link, from 1: 10.77.LINK.0/24.
func Prefix(link int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 77, byte(link), 0}), 24)
}

// Address is 10.77.LINK.(10+N) for the Nth host, both from 1. The second result
// is false for a name or link that the lab does not have.
func (t Topology) Address(name string, link int) (netip.Addr, bool) {
	for i, host := range t.Hosts() {
		if host == name && link >= 1 && link <= t.Links {
			return netip.AddrFrom4([4]byte{10, 77, byte(link), byte(11 + i)}), true
		}
	}
	return netip.Addr{}, false
}

// EtcHosts is /etc/hosts of every host: each name with its address on the first
// link, and NAME-2, NAME-3 with those on the others.
func (t Topology) EtcHosts() string {
	var b strings.Builder
	b.WriteString("127.0.0.1 localhost\n")
	for link := 1; link <= t.Links; link++ {
		for _, name := range t.Hosts() {
			address, _ := t.Address(name, link)
			if link > 1 {
				name = fmt.Sprintf("%s-%d", name, link)
			}
			fmt.Fprintf(&b, "%s %s\n", address, name)
		}
	}
	return b.String()
}

// InterfaceName is the name of every host's interface on a link, from 1: eth0
// is on link 1.
func InterfaceName(link int) string { return fmt.Sprintf("eth%d", link-1) }
