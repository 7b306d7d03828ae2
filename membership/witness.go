package membership

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// memberlist trusts its members. Each member can declare another member dead, replace that member's metadata, answer a
// ping in its place, or make the receiver allocate a hundred megabytes. A witness may be stolen, so memberlist never
// gets a witness's bytes. The filter in this file decodes the witness's messages, and encodes the permitted ones again.
//
// memberlist has no hook for that, because it does not know who has sent a message. The format below is that of
// its protocol versions 2 to 5. The tests run the filter against the library itself.

// messageType is the first byte of a message of memberlist.
type messageType byte

const (
	typePing     messageType = 0
	typeAck      messageType = 2
	typeSuspect  messageType = 3
	typeAlive    messageType = 4
	typeDead     messageType = 5
	typePushPull messageType = 6
	typeCompound messageType = 7
	typeChecksum messageType = 12
)

// gossipMessage has the fields of all messages that a witness may send. memberlist ignores those that it does not
// expect.
type gossipMessage struct {
	SeqNo       uint32                   `codec:",omitempty"` // of a ping, and its ack
	SourceNode  string                   `codec:",omitempty"` // who gets the ack
	Node        string                   `codec:",omitempty"` // whom the message is about
	Name        string                   `codec:",omitempty"` // the same, in a push/pull
	State       memberlist.NodeStateType `codec:",omitempty"` // in a push/pull
	From        string                   `codec:",omitempty"` // who accuses; the member itself if it leaves
	Incarnation uint32                   `codec:",omitempty"`
	Addr        []byte                   `codec:",omitempty"`
	Port        uint16                   `codec:",omitempty"`
	Meta        []byte                   `codec:",omitempty"`
	Vsn         []byte                   `codec:",omitempty"`
}

// pushPullHeader precedes the members in a push/pull.
type pushPullHeader struct {
	Nodes int
	Join  bool
}

const (
	// maxIncarnation leaves a member room to refute a witness's claim. Beyond the largest number the incarnation would
	// start again at zero, and the others would ignore the member from then on.
	maxIncarnation = math.MaxUint32 / 2

	maxWitnessStream = 128 << 10 // bytes

	// gossipCost is the size at which a message is charged to the rate limit: 50 pass in a second. Each may make the
	// core decide again.
	gossipCost = 160 << 10
)

var (
	msgpack          = &codec.MsgpackHandle{}
	protocolVersions = memberlist.DefaultLANConfig().BuildVsnArray()
)

// witnessFilter is the state of the filter for one witness. It is safe for concurrent use.
type witnessFilter struct {
	rateLimit rateLimiter // separate from the limit on messages, so that gossip never delays a vote

	mu    sync.Mutex
	pings []uint32 // the numbers of the newest pings to the witness
}

// isWitness reports whether a peer's gossip needs the filter. A witness may have been given the node key.
func isWitness(from *sender, p *peer) bool { return !from.trusted || p.witness.Load() }

// notePings remembers the pings in a packet to a witness. memberlist takes an ack from anybody, and the numbers of
// pings are easy to guess.
func (f *witnessFilter) notePings(packet []byte) {
	const remembered = 4
	for _, part := range splitPacket(packet) {
		var ping gossipMessage
		if messageType(part[0]) == typePing && decodeGossip(part[1:], &ping) {
			f.mu.Lock()
			f.pings = appendNewest(f.pings, ping.SeqNo, remembered)
			f.mu.Unlock()
		}
	}
}

func (f *witnessFilter) wasPinged(number uint32) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.pings, number)
}

// admitPacket returns the messages of a witness's packet that memberlist may get, each as a packet.
func (t *transport) admitPacket(packet []byte, p *peer) (admitted [][]byte) {
	for _, part := range splitPacket(packet) {
		kind := messageType(part[0])
		var m gossipMessage
		if !decodeGossip(part[1:], &m) {
			continue
		}
		m, ok := t.admitMessage(kind, m, p)
		if ok && p.filter.rateLimit.allow(gossipCost, t.now()) {
			admitted = append(admitted, encodeGossip(kind, m))
		}
	}
	return admitted
}

// admitMessage returns a witness's message with only the fields that a witness may choose, and whether the message is
// permitted. A claim about the receiver does no harm: the receiver refutes the claim, and only that refutation corrects
// the witness's view.
func (t *transport) admitMessage(kind messageType, m gossipMessage, p *peer) (gossipMessage, bool) {
	claim := gossipMessage{Node: m.Node, Incarnation: m.Incarnation}
	mayClaim := (m.Node == p.name || m.Node == t.node) && m.Incarnation <= maxIncarnation
	switch kind {
	case typePing:
		// The ack must go to the witness. An ack to another node could pass for the answer to that node's ping of a
		// third member.
		return gossipMessage{SeqNo: m.SeqNo, Node: t.node, SourceNode: p.name}, true
	case typeAck:
		return gossipMessage{SeqNo: m.SeqNo}, p.filter.wasPinged(m.SeqNo)
	case typeSuspect, typeDead:
		claim.From = p.name
		return claim, mayClaim
	case typeAlive:
		claim.Meta = m.Meta
		claim.Addr = memberAddress.IP
		claim.Port = uint16(memberAddress.Port)
		claim.Vsn = protocolVersions // a member with other versions makes every push/pull fail
		return claim, mayClaim && len(m.Meta) <= memberlist.MetaMaxSize
	}
	return gossipMessage{}, false
}

// admitStream returns what memberlist may get of a request or a reply of a witness, or nil.
func (t *transport) admitStream(b []byte, p *peer) []byte {
	if len(b) == 0 || len(b) > maxWitnessStream || !p.filter.rateLimit.allow(gossipCost, t.now()) {
		return nil
	}
	kind := messageType(b[0])
	if kind == typePushPull {
		return t.admitPushPull(b[1:], p)
	}
	var m gossipMessage
	if kind != typePing && kind != typeAck || !decodeGossip(b[1:], &m) {
		return nil
	}
	return encodeGossip(kind, gossipMessage{SeqNo: m.SeqNo}) // the stream says who is meant
}

// admitPushPull keeps what a witness's list of members says about itself and the receiver.
func (t *transport) admitPushPull(b []byte, p *peer) []byte {
	decoder := codec.NewDecoderBytes(b, msgpack)
	var header pushPullHeader
	if decoder.Decode(&header) != nil {
		return nil
	}
	admitted := map[string]gossipMessage{}
	for range header.Nodes {
		var listed gossipMessage
		if decoder.Decode(&listed) != nil {
			return nil
		}
		listed.Node = listed.Name
		if m, ok := t.admitMessage(typeAlive, listed, p); ok {
			m.Name = listed.Name
			m.State = listed.State
			admitted[m.Name] = m
		}
	}

	values := []any{pushPullHeader{Nodes: len(admitted), Join: header.Join}}
	for _, m := range admitted {
		values = append(values, m)
	}
	return encodeGossip(typePushPull, values...)
}

// splitPacket returns the messages in a packet of memberlist. None is empty. It does not unpack nested ones.
func splitPacket(b []byte) (parts [][]byte) {
	const checksumSize = 1 + 4 // the checksum is skipped, because the frame is authenticated
	if len(b) >= checksumSize && messageType(b[0]) == typeChecksum {
		b = b[checksumSize:]
	}
	if len(b) < 2 {
		return nil
	}
	if messageType(b[0]) != typeCompound {
		return [][]byte{b}
	}

	// The number of parts in one byte, the length of each in two, and the parts.
	headerSize := 2 + 2*int(b[1])
	if len(b) < headerSize {
		return nil
	}
	rest := b[headerSize:]
	for field := range slices.Chunk(b[2:headerSize], 2) {
		length := int(binary.BigEndian.Uint16(field))
		if length == 0 || length > len(rest) {
			break
		}
		parts = append(parts, rest[:length])
		rest = rest[length:]
	}
	return parts
}

func decodeGossip(b []byte, m *gossipMessage) bool {
	return codec.NewDecoderBytes(b, msgpack).Decode(m) == nil
}

func encodeGossip(kind messageType, values ...any) []byte {
	b := bytes.NewBuffer([]byte{byte(kind)})
	encoder := codec.NewEncoder(b, msgpack)
	for _, v := range values {
		encoder.MustEncode(v) // only an unsupported type fails
	}
	return b.Bytes()
}
