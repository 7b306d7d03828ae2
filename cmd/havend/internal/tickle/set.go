package tickle

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"net/netip"
	"slices"
	"sort"

	"haven/internal/tcp"
)

// key is a connection: the local address and port, and then the remote ones. IPv4 addresses are mapped into IPv6. It
// has no pointer, so the garbage collector need not look at a set.
type key [2 * endSize]byte

const (
	addressSize = 16
	endSize     = addressSize + 2
)

func keyOf(c tcp.Connection) key {
	var k key
	for i, end := range []netip.AddrPort{c.Local, c.Remote} {
		address := end.Addr().As16()
		copy(k[i*endSize:], address[:])
		binary.BigEndian.PutUint16(k[i*endSize+addressSize:], end.Port())
	}
	return k
}

func (k key) connection() tcp.Connection {
	end := func(b []byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16([addressSize]byte(b)).Unmap(), binary.BigEndian.Uint16(b[addressSize:]))
	}
	return tcp.Connection{Local: end(k[:endSize]), Remote: end(k[endSize:])}
}

func compareKeys(a, b key) int { return bytes.Compare(a[:], b[:]) }

// set is a sorted list of distinct connections. It is never modified, so its users share it without copies or locks.
type set []key

// newSet makes a set of the keys. It reuses the slice, which the caller must not use afterwards.
func newSet(keys []key) set {
	slices.SortFunc(keys, compareKeys)
	return slices.Compact(keys)
}

func (s set) connections() []tcp.Connection {
	all := make([]tcp.Connection, len(s))
	for i, k := range s {
		all[i] = k.connection()
	}
	return all
}

// with returns the union.
func (s set) with(other set) set {
	if len(s) == 0 {
		return other
	}
	if len(other) == 0 {
		return s
	}
	union := make(set, 0, len(s)+len(other))
	for _, k := range s {
		for len(other) > 0 && compareKeys(other[0], k) <= 0 {
			if other[0] != k {
				union = append(union, other[0])
			}
			other = other[1:]
		}
		union = append(union, k)
	}
	return append(union, other...)
}

// without returns the connections that the other set lacks.
func (s set) without(other set) set {
	if len(other) == 0 {
		return s
	}
	var rest set
	if len(s) > len(other) {
		rest = make(set, 0, len(s)-len(other))
	}
	for _, k := range s {
		for len(other) > 0 && compareKeys(other[0], k) < 0 {
			other = other[1:]
		}
		if len(other) == 0 || other[0] != k {
			rest = append(rest, k)
		}
	}
	return rest
}

// byAddress yields each local address with its connections.
func (s set) byAddress() iter.Seq2[netip.Addr, set] {
	return func(yield func(netip.Addr, set) bool) {
		for rest := s; len(rest) > 0; {
			address := rest[0].connection().Local.Addr()
			n := sort.Search(len(rest), func(i int) bool { return rest[i].connection().Local.Addr() != address })
			if !yield(address, rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// where returns the connections whose local address passes the test.
func (s set) where(test func(netip.Addr) bool) set {
	var parts []set
	count := 0
	for address, part := range s.byAddress() {
		if test(address) {
			parts = append(parts, part)
			count += len(part)
		}
	}
	if count == len(s) {
		return s
	}
	return slices.Concat(parts...)
}

// encode returns as many connections as fit into limit bytes, and their encoding. Each is written as the number of
// bytes that it shares with the one before, and the remaining bytes. With IPv4 that is 2 to 7 bytes.
func (s set) encode(limit int) (encoded set, b []byte) {
	var previous key
	for i, k := range s {
		shared := 0
		for shared < len(k) && k[shared] == previous[shared] {
			shared++
		}
		if len(b)+1+len(k)-shared > limit {
			return s[:i:i], b
		}
		b = append(b, byte(shared))
		b = append(b, k[shared:]...)
		previous = k
	}
	return s, b
}

// decodeSet undoes encode.
func decodeSet(b []byte) (set, error) {
	var s set
	var k key
	for len(b) > 0 {
		shared := int(b[0])
		b = b[1:]
		if shared > len(k) || len(b) < len(k)-shared {
			return nil, errors.New("a list of connections is truncated")
		}
		b = b[copy(k[shared:], b):]
		if len(s) > 0 && compareKeys(s[len(s)-1], k) >= 0 {
			return nil, errors.New("a list of connections is not sorted")
		}
		s = append(s, k)
	}
	return s, nil
}
