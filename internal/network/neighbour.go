package network

import "golang.org/x/sys/unix"

// ResolveAgain makes the next packet of a flow ask for its destination's hardware address at once, if that is
// not known. By itself the kernel asks only once a second. It reports whether there was such a neighbour
// entry. It needs Linux 5.0, and does nothing after any error.
func (v *View) ResolveAgain(f Flow) bool {
	r, found, _ := v.RouteTo(f)
	if !found {
		return false
	}
	entry := func(b []byte) []byte { // struct ndmsg
		b = native.AppendUint32(append(b, family(f.To), 0, 0, 0), uint32(r.Index))
		return appendIP(append(b, 0, 0, 0, 0), unix.NDA_DST, f.To)
	}
	s := v.questions
	s.mu.Lock()
	defer s.mu.Unlock()
	unresolved := false
	s.put(unix.RTM_GETNEIGH, 0, entry)
	_ = s.flush(1, func(_ int, m message) {
		unresolved = m.kind == unix.RTM_NEWNEIGH && len(m.body) >= unix.SizeofNdMsg && native.Uint16(m.body[8:])&(unix.NUD_INCOMPLETE|unix.NUD_FAILED) != 0
	})
	if unresolved {
		s.put(unix.RTM_DELNEIGH, 0, entry)
		_ = s.flush(1, func(int, message) { unresolved = false }) // only a refusal has a reply
	}
	return unresolved
}
