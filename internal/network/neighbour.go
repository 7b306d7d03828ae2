package network

import "golang.org/x/sys/unix"

// RetryNeighbour deletes the unresolved neighbour entry of a flow's destination, so that the next packet triggers
// ARP or neighbour discovery at once; the kernel itself retries only once a second. It reports whether there
// was such an entry. It needs Linux 5.0, and does nothing after any error.
func (v *View) RetryNeighbour(f Flow) bool {
	r, found, _ := v.RouteTo(f)
	if !found {
		return false
	}
	entry := func(b []byte) []byte { // struct ndmsg
		b = append(b, family(f.To), 0, 0, 0)
		b = native.AppendUint32(b, uint32(r.Index))
		b = append(b, 0, 0, 0, 0) // state, flags and type
		return appendIP(b, unix.NDA_DST, f.To)
	}

	s := v.queries
	s.mu.Lock()
	defer s.mu.Unlock()
	unresolved := false
	s.put(unix.RTM_GETNEIGH, 0, entry)
	_ = s.flush(1, func(_ int, m message) {
		isEntry := m.kind == unix.RTM_NEWNEIGH && len(m.body) >= unix.SizeofNdMsg
		unresolved = isEntry && native.Uint16(m.body[8:])&(unix.NUD_INCOMPLETE|unix.NUD_FAILED) != 0
	})
	if unresolved {
		s.put(unix.RTM_DELNEIGH, 0, entry)
		_ = s.flush(1, func(int, message) { unresolved = false }) // only a refusal has a reply
	}
	return unresolved
}
