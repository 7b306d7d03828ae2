package lab

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// RenameInterface renames the node's interface on link i, until the next boot. It stays up if the
// kernel allows that (Linux 6.2). Otherwise it is down for a moment, and loses the cuts of CutPath.
func (n *Node) RenameInterface(i int, name string) error {
	return n.changeInterface(i, func(l netlink.Link) error {
		err := n.netlink.LinkSetName(l, name)
		busy := errors.Is(err, unix.EBUSY)
		if busy {
			err = errors.Join(n.netlink.LinkSetDown(l), n.netlink.LinkSetName(l, name))
		}
		if err != nil {
			return err
		}
		n.interfaceNames[i] = name
		if busy {
			return n.configureInterface(i)
		}
		return nil
	})
}

// RemoveInterface deletes the node's interface on link i, as unloading its driver does. Until MakeInterface,
// cuts of that link and restarts of its network do nothing.
func (n *Node) RemoveInterface(i int) error {
	return n.changeInterface(i, func(l netlink.Link) error {
		n.interfaceNames[i] = ""
		return n.netlink.LinkDel(l)
	})
}

// MakeInterface undoes RemoveInterface. The interface has another index, the name that it had at boot, the
// node's own addresses, and no cuts.
func (n *Node) MakeInterface(i int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isInterfaceRemoved(i) {
		return nil
	}
	return n.makeInterface(i)
}

// isInterfaceRemoved reports whether the node is on and has no interface on link i. The caller holds n.mu.
func (n *Node) isInterfaceRemoved(i int) bool { return n.netlink != nil && n.interfaceNames[i] == "" }

func (n *Node) makeInterface(i int) error {
	lk := n.lab.links[i]
	lk.unplug(n.spec.Name) // the kernel destroys a namespace asynchronously, so its old port may still exist
	if err := lk.plug(n.spec.Name, n.ns, InterfaceName(i), n.MAC(i)); err != nil {
		return err
	}
	n.interfaceNames[i] = InterfaceName(i)
	return n.configureInterface(i)
}

// maxFlood is how many events OverflowEvents causes at most: ten times what havend's queue holds.
const maxFlood = 20_000

// OverflowEvents changes the alias of lo until the kernel drops events for a netlink socket of the node, and reports
// whether it has. From then on that socket gets no event until its queue has been read. So pause its process first.
func (n *Node) OverflowEvents() (lost bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return false, nil
	}
	lo := &netlink.Device{Index: 1}
	before := n.droppedEvents()
	for i := range maxFlood {
		if err := n.netlink.LinkSetAlias(lo, strconv.Itoa(i)); err != nil {
			return false, fmt.Errorf("change the alias of lo on %s: %w", n.spec.Name, err)
		}
		if i%200 == 0 && n.droppedEvents() > before {
			return true, nil
		}
	}
	return false, nil
}

// droppedEvents sums the column Drops of /proc/net/netlink.
func (n *Node) droppedEvents() (sum int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/netlink", n.init.Process.Pid)) // unreadable: none is known
	for line := range strings.Lines(string(text)) {
		if columns := strings.Fields(line); len(columns) > 8 {
			drops, _ := strconv.Atoi(columns[8]) // the heading counts as 0
			sum += drops
		}
	}
	return sum
}
