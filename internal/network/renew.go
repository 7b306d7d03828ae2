package network

import (
	"cmp"
	"encoding/binary"
	"math"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Renew sets the lifetime of addresses as AddAddress does, a hundred with each system call. It allocates nothing and
// wakes no subscriber. It calls failed, which must not use the view, for each address that could not be renewed.
//
// The messages are built by hand, because package netlink would reset an address's metric, and has no batches. That
// package takes nine times as long for 1,000 addresses (BenchmarkRenew, BenchmarkRenewByLibrary).
func (v *View) Renew(addresses []Address, lifetime Lifetime, failed func(i int, err error)) {
	v.changing.Lock()
	defer v.changing.Unlock()
	for first := 0; first < len(addresses); first += rawnetlink.MaxBatch {
		batch := addresses[first:min(first+rawnetlink.MaxBatch, len(addresses))]
		life, err := lifetime()
		if err == nil {
			err = v.changes.Batch(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, len(batch),
				func(b []byte, i int) []byte { return appendRenewal(b, &batch[i], life) },
				func(i int, err error) { failed(first+i, err) })
		}
		if err != nil {
			for i := range batch {
				failed(first+i, err)
			}
		}
	}
}

// appendRenewal appends a struct ifaddrmsg and its attributes.
func appendRenewal(b []byte, a *Address, life time.Duration) []byte {
	valid := uint32(min(life/time.Second, math.MaxUint32)) // the largest means for ever
	preferred := valid
	flags := a.Flags & unix.IFA_F_NOPREFIXROUTE
	if a.IP.Is6() {
		preferred = 0
		flags |= unix.IFA_F_NODAD
	}

	b = append(b, family(a.IP), byte(a.Bits), 0, a.Scope)
	b = binary.NativeEndian.AppendUint32(b, uint32(a.Index))
	b = appendIP(b, unix.IFA_LOCAL, a.IP)
	b = appendIP(b, unix.IFA_ADDRESS, cmp.Or(a.Peer, a.IP))
	b = appendIP(b, unix.IFA_BROADCAST, a.Broadcast)
	b = appendUint32(b, unix.IFA_FLAGS, flags)
	b = appendUint32(b, unix.IFA_RT_PRIORITY, a.Metric)
	if a.Label != "" {
		var label [unix.IFNAMSIZ]byte
		n := copy(label[:len(label)-1], a.Label)
		b = appendAttribute(b, unix.IFA_LABEL, label[:n+1]) // with the terminating zero
	}

	var times [unix.SizeofIfaCacheinfo]byte
	binary.NativeEndian.PutUint32(times[:], preferred)
	binary.NativeEndian.PutUint32(times[4:], valid)
	return appendAttribute(b, unix.IFA_CACHEINFO, times[:])
}

// appendAttribute is nl.RtAttr without its allocations.
func appendAttribute(b []byte, kind uint16, value []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.SizeofRtAttr+len(value)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = append(b, value...)
	for len(b)%unix.RTA_ALIGNTO != 0 {
		b = append(b, 0)
	}
	return b
}

// appendUint32 appends an attribute, unless its value is zero.
func appendUint32(b []byte, kind uint16, value uint32) []byte {
	if value == 0 {
		return b
	}
	var v [4]byte
	binary.NativeEndian.PutUint32(v[:], value)
	return appendAttribute(b, kind, v[:])
}

// appendIP appends an attribute, unless its value is the zero Addr.
func appendIP(b []byte, kind uint16, a netip.Addr) []byte {
	if !a.IsValid() {
		return b
	}
	v := a.As16()
	return appendAttribute(b, kind, v[16-a.BitLen()/8:])
}
