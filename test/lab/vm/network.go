package vm

import (
	"fmt"
	"net"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/test/lab/scenario"
)

// network holds the lab's switches: one bridge per link, in an otherwise empty
// namespace. Each bridge has the first address of its link.
type network struct {
	ns      netns.NsHandle
	handle  *netlink.Handle
	bridges []int // their indices
}

func newNetwork(links int) (_ *network, err error) {
	n := &network{ns: netns.None()}
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	err = inThread(func() (err error) {
		n.ns, err = netns.New()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	n.handle, err = netlink.NewHandleAt(n.ns)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}

	for link := 1; link <= links; link++ {
		snooping := false // there is no querier: let the bridge flood multicast
		attributes := netlink.NewLinkAttrs()
		attributes.Name = fmt.Sprintf("link%d", link)
		// Otherwise a bridge has the lowest MAC address of its ports, and a power cut may change that. The other
		// machines would then not reach the lab until their ARP entries expire.
		attributes.HardwareAddr = net.HardwareAddr{0x02, 0x77, 0, 0, byte(link), 1}
		bridge := &netlink.Bridge{LinkAttrs: attributes, MulticastSnooping: &snooping}
		if err := n.handle.LinkAdd(bridge); err != nil {
			return nil, fmt.Errorf("add bridge %s: %w", attributes.Name, err)
		}
		prefix := scenario.Prefix(link)
		address, err := netlink.ParseAddr(fmt.Sprintf("%s/%d", prefix.Addr().Next(), prefix.Bits()))
		if err != nil {
			return nil, err
		}
		if err := n.handle.AddrAdd(bridge, address); err != nil {
			return nil, fmt.Errorf("add %s to bridge %s: %w", address, attributes.Name, err)
		}
		if err := n.handle.LinkSetUp(bridge); err != nil {
			return nil, fmt.Errorf("set bridge %s up: %w", attributes.Name, err)
		}
		n.bridges = append(n.bridges, bridge.Index)
	}
	return n, nil
}

func (n *network) close() {
	if n.handle != nil {
		n.handle.Close()
	}
	if n.ns.IsOpen() {
		n.ns.Close()
	}
}

// plug creates a tap on the bridge of a link, from 1, and returns its file for QEMU.
// Closing the file removes the tap.
func (n *network) plug(link int, name string, up bool) (*os.File, error) {
	var end *os.File
	err := inThread(func() error {
		if err := netns.Set(n.ns); err != nil {
			return err
		}
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return fmt.Errorf("open /dev/net/tun: %w", err)
		}
		end = os.NewFile(uintptr(fd), name)
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	})
	if err == nil {
		err = n.attach(link, name, up)
	}
	if err != nil {
		if end != nil {
			end.Close()
		}
		return nil, fmt.Errorf("make tap %s: %w", name, err)
	}
	return end, nil
}

// attach adds a tap to the bridge of a link.
func (n *network) attach(link int, name string, up bool) error {
	dev, err := n.handle.LinkByName(name)
	if err != nil {
		return err
	}
	if err := n.handle.LinkSetMasterByIndex(dev, n.bridges[link-1]); err != nil {
		return err
	}
	return n.setTap(name, up)
}

// setTap takes a tap up or down. A tap that does not exist counts as down.
func (n *network) setTap(name string, up bool) error {
	dev, err := n.handle.LinkByName(name)
	if err != nil {
		if up {
			return fmt.Errorf("find tap %s: %w", name, err)
		}
		return nil
	}
	if up {
		return n.handle.LinkSetUp(dev)
	}
	return n.handle.LinkSetDown(dev)
}

// inThread runs f on a thread that is thrown away afterwards: f may enter
// another network namespace.
func inThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		result <- f()
	}()
	return <-result
}
