package membership

import (
	"crypto/subtle"
	"slices"
)

// A virtual machine that is reverted to a memory snapshot repeats its sequence numbers, so its peers take its frames
// for replays. The peers must go on doing so: if they lowered their replay window, recordings would pass too. The
// problem is not limited to the transport: the whole daemon repeats numbers and times that the others have seen.
//
// So a peer that gets only old frames from a daemon returns the newest frame that it has received from that daemon. A
// daemon that receives a frame of its own which it has not sent yet knows that it was reverted, and has to restart
// (Options.OnReverted). The frame is the whole evidence, so a witness can return such a frame, but cannot forge one.

// detectRevert takes an authentic frame. It checks a returned frame for a revert of this machine, and returns the
// newest frame to a sender that seems to have been reverted. The result reports whether the frame was consumed. This
// check comes before the replay protection, because both machines may have been reverted.
func (t *transport) detectRevert(f *frame, from *sender, p *peer) (consumed bool) {
	if f.kind == kindReturned {
		if t.sealer.hasForgotten(f.body, p.name) && t.onReverted != nil {
			t.onReverted(p.name)
		}
		return true
	}
	if newest := t.senders.frameToReturn(from, f, t.now(), t.silenceLimit()); newest != nil {
		t.sendFrame(kindReturned, newest, p, true)
	}
	return false
}

// frameToReturn returns the sender's newest frame if f is no newer, and nothing newer has come for the given
// nanoseconds. Otherwise, and for as long again afterwards, it returns nil.
func (s *senders) frameToReturn(from *sender, f *frame, now, silence int64) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.known[from.origin]
	if known == nil || now < known.newestAt+silence {
		return nil
	}
	if f.seq > known.seen.highest && f.age >= known.age {
		return nil
	}
	known.newestAt = now
	return slices.Clone(known.newest)
}

// keepIfNewest keeps a frame for frameToReturn. It is called with senders.mu held, before the replay window
// has seen the frame.
func (s *sender) keepIfNewest(f *frame, now int64) {
	if f.seq <= s.seen.highest {
		return
	}
	s.newestAt = now
	if len(f.signed) < safePacket { // not a large MTU probe
		s.newest = append(s.newest[:0], f.signed...)
		s.newest = append(s.newest, f.tag...)
	}
}

// hasForgotten reports whether this instance has sealed the frame for the named node, although the frame's sequence or
// age lies in the instance's future.
func (s *sealer) hasForgotten(sealed []byte, to string) bool {
	f, err := parseFrame(sealed)
	if err != nil || f.instance != s.id {
		return false
	}
	if f.seq <= s.seq.Load() && f.age <= s.age() {
		return false
	}
	unsealed := slices.Clone(sealed[:len(sealed)-trailerSize])
	return subtle.ConstantTimeCompare(s.seal(unsealed, to), sealed) == 1
}
