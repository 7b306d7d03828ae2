package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// AddressChange records that an address was added to or removed from a node.
type AddressChange struct {
	At      time.Time
	Address netip.Addr
	Added   bool
}

// AddressLog follows a node's IPv4 addresses by the kernel's events (rtnetlink(7)), so it
// also sees an address that is gone only for a moment. Its methods may be called from any goroutine.
type AddressLog struct {
	node   *Node
	prefix netip.Prefix
	socket *os.File
	done   chan struct{}

	mu         sync.Mutex
	present    map[netip.Addr]bool
	changes    []AddressChange
	overflowed bool
}

// LogAddresses starts to follow the addresses within a prefix, until Stop or the node's next power cut.
func (n *Node) LogAddresses(within netip.Prefix) (*AddressLog, error) {
	var fd int
	err := n.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open netlink on %s: %w", n.spec.Name, err)
	}
	enlargeBuffer(fd)

	l := &AddressLog{
		node:    n,
		prefix:  within,
		socket:  os.NewFile(uintptr(fd), "addresses"),
		done:    make(chan struct{}),
		present: map[netip.Addr]bool{},
	}
	// Subscribe before listing, so that no change falls in between.
	subscription := &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_IPV4_IFADDR}
	if err := errors.Join(unix.Bind(fd, subscription), l.resync()); err != nil {
		l.socket.Close()
		return nil, fmt.Errorf("follow the addresses of %s: %w", n.spec.Name, err)
	}
	l.changes = nil // these were there before
	go l.listen()
	return l, nil
}

// enlargeBuffer makes room for the packets about thousands of addresses. Only root may exceed net.core.rmem_max.
func enlargeBuffer(socket int) {
	const size = 64 << 20
	if err := unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size); err != nil {
		_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
	}
}

func (l *AddressLog) listen() {
	defer close(l.done)
	buffer := make([]byte, 1<<16)
	for {
		n, err := l.socket.Read(buffer)
		if isClosedError(err) {
			return
		}
		l.mu.Lock()
		if err != nil {
			l.overflowed = true
			_ = l.resync() // the node may be off
		} else {
			l.handleDatagram(buffer[:n])
		}
		l.mu.Unlock()
	}
}

func (l *AddressLog) handleDatagram(datagram []byte) {
	messages, _ := syscall.ParseNetlinkMessage(datagram)
	for _, m := range messages {
		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		for _, a := range attributes {
			if address, ok := netip.AddrFromSlice(a.Value); ok && a.Attr.Type == unix.IFA_LOCAL {
				l.set(address, m.Header.Type == unix.RTM_NEWADDR)
			}
		}
	}
}

// resync reads all addresses from the kernel, and records the differences.
func (l *AddressLog) resync() error {
	all, err := l.node.Addresses()
	if err != nil {
		return err
	}
	listed := map[netip.Addr]bool{}
	for _, a := range all {
		address, _ := netip.AddrFromSlice(a.IP)
		listed[address.Unmap()] = true
		l.set(address.Unmap(), true)
	}
	for address := range l.present {
		l.set(address, listed[address])
	}
	return nil
}

// set records a change. It ignores the events with which the kernel reports a renewed lifetime.
func (l *AddressLog) set(address netip.Addr, present bool) {
	if !l.prefix.Contains(address) || l.present[address] == present {
		return
	}
	if present {
		l.present[address] = true
	} else {
		delete(l.present, address)
	}
	l.changes = append(l.changes, AddressChange{time.Now(), address, present})
}

// Count is the number of addresses that the node has now.
func (l *AddressLog) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.present)
}

// Changes is a copy of everything seen so far, oldest first. complete is false if the kernel has
// dropped events: changes may then be missing or late.
func (l *AddressLog) Changes() (changes []AddressChange, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.changes), !l.overflowed
}

// Stop ends the log. Its changes remain available.
func (l *AddressLog) Stop() {
	l.socket.Close()
	<-l.done
}
