package membership

import (
	"encoding/binary"
	"errors"
)

// Every datagram between two nodes is one frame:
//
//	magic "Hv", version, kind      4 bytes
//	instance of the sender        16 bytes, random for each start
//	sequence                       8 bytes, rises with every frame of the instance
//	length, name of the cluster
//	length, name of the sender
//	age of the instance            4 bytes, in seconds
//	body
//	proof                         16 bytes, under the node key; zeros if the sender has none
//	tag                           16 bytes, under the witness key
//
// Proof and tag are AES-SIV with all that precedes them as associated data (ciphers.go). Nothing is encrypted at the
// level of frames; a message is encrypted as a whole.
//
// Without any key, an attacker cannot forge a heartbeat, have a frame relayed, or make the real frame look
// like a duplicate. A witness can make tags but no proofs, so it cannot do any of that in the name of a node.
const (
	frameVersion    = 3
	instanceSize    = 16
	ageSize         = 4
	tagSize         = 16
	trailerSize     = 2 * tagSize
	fixedHeaderSize = 4 + instanceSize + 8
	maxNameLength   = 255
)

type frameKind byte

const (
	kindPacket    frameKind = 1 // body: a packet of memberlist, encrypted like a message
	kindRelay     frameKind = 2 // body: length, target, a sealed packet frame of the sender, to be forwarded
	kindForwarded frameKind = 3 // body: a sealed packet frame of a third node, for the receiver
	kindProbe     frameKind = 4 // body: probe
	kindEcho      frameKind = 5 // body: the probe that is answered
	kindFragment  frameKind = 6 // body: see fragment.go
	kindChunk     frameKind = 7 // body: see transfer.go
	kindAck       frameKind = 8 // body: the head of the chunk that has arrived
	kindMessage   frameKind = 9 // body: see message.go

	kindChallenge frameKind = 10 // body: probe; goes only through relays, see replay.go
	kindResponse  frameKind = 11 // body: the challenge that is answered
	kindReturned  frameKind = 12 // body: a sealed frame of the receiver; see revert.go
)

var (
	errForeign   = errors.New("not a Haven packet")
	errNewer     = errors.New("packet uses a newer protocol than this version supports")
	errOlder     = errors.New("packet from an older Haven version: upgrade that node")
	errTruncated = errors.New("truncated packet")
)

// flagNeedsRelay is a flag in the frame kind: the sender does not hear the receiver directly. Messages to the sender
// need a relay even though the sender's own messages arrive directly.
const flagNeedsRelay frameKind = 0x80

type instance [instanceSize]byte

// frame is a parsed, not yet authenticated frame. Its slices point into the
// datagram.
type frame struct {
	kind       frameKind
	needsRelay bool // the sender does not hear the receiver directly
	instance   instance
	seq        uint64
	cluster    []byte
	from       []byte
	age        uint32
	body       []byte
	signed     []byte // everything under the tag; it ends with the proof
	tag        []byte
	proved     bool // the sender has the node key, and has made the frame for this node; set by authenticate
}

func parseFrame(b []byte) (frame, error) {
	if len(b) < 3 || b[0] != 'H' || b[1] != 'v' {
		return frame{}, errForeign
	}
	if b[2] > frameVersion {
		return frame{}, errNewer
	}
	if b[2] < frameVersion {
		return frame{}, errOlder
	}
	if len(b) < fixedHeaderSize+2+ageSize+trailerSize {
		return frame{}, errTruncated
	}
	f := frame{
		kind:       frameKind(b[3]) &^ flagNeedsRelay,
		needsRelay: frameKind(b[3])&flagNeedsRelay != 0,
		seq:        binary.BigEndian.Uint64(b[4+instanceSize:]),
		signed:     b[:len(b)-tagSize],
		tag:        b[len(b)-tagSize:],
	}
	copy(f.instance[:], b[4:])
	rest := b[fixedHeaderSize : len(b)-trailerSize]
	var ok bool
	f.cluster, rest, ok = cutName(rest)
	if !ok {
		return frame{}, errTruncated
	}
	f.from, rest, ok = cutName(rest)
	if !ok || len(rest) < ageSize {
		return frame{}, errTruncated
	}
	f.age = binary.BigEndian.Uint32(rest)
	f.body = rest[ageSize:]
	return f, nil
}

// cutName splits a length-prefixed name off the front of b.
func cutName(b []byte) (name, rest []byte, ok bool) {
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return nil, nil, false
	}
	n := 1 + int(b[0])
	return b[1:n], b[n:], true
}

func appendName(b []byte, name string) []byte {
	b = append(b, byte(len(name)))
	return append(b, name...)
}

// relayRequest is the body of a kindRelay frame.
type relayRequest struct {
	target []byte
	inner  []byte // a whole frame
}

func parseRelay(body []byte) (relayRequest, error) {
	target, inner, ok := cutName(body)
	if !ok || len(target) == 0 || len(inner) == 0 {
		return relayRequest{}, errTruncated
	}
	return relayRequest{target: target, inner: inner}, nil
}

// probe is the body of kindProbe and kindEcho frames.
type probe struct {
	link uint8
	seq  uint64
	sent int64 // nanoseconds on the prober's clock; opaque to the peer
}

const probeSize = 1 + 8 + 8

func (p probe) append(b []byte) []byte {
	b = append(b, p.link)
	b = binary.BigEndian.AppendUint64(b, p.seq)
	return binary.BigEndian.AppendUint64(b, uint64(p.sent))
}

func parseProbe(body []byte) (probe, error) {
	// A longer body is allowed: an MTU probe is padded, and a later version may add fields.
	if len(body) < probeSize {
		return probe{}, errTruncated
	}
	return probe{
		link: body[0],
		seq:  binary.BigEndian.Uint64(body[1:]),
		sent: int64(binary.BigEndian.Uint64(body[9:])),
	}, nil
}

// hasProof reports whether the frame has a proof, valid or not.
func (f *frame) hasProof() bool {
	return [tagSize]byte(f.signed[len(f.signed)-tagSize:]) != [tagSize]byte{}
}
