package membership

import "encoding/binary"

// A short message is the body of one frame:
//
//	id                             8 bytes, counted together with those of long messages
//	tag and payload                AES-SIV (ciphers.go), with the sender and the id as associated data
//
// A short message bypasses memberlist, which would involve two more goroutines.
const messageIDSize = 8

// appendMessage encrypts a short message, and appends it to b.
func (s *sealer) appendMessage(b, payload []byte, p *peer) []byte {
	id := s.lastMessageID.Add(1)
	return s.encrypt(binary.BigEndian.AppendUint64(b, id), id, payload, p)
}

// openMessage undoes appendMessage. The payload is a new slice.
func (s *sender) openMessage(body []byte) (payload []byte, ok bool) {
	if len(body) < messageIDSize {
		return nil, false
	}
	return s.decrypt(binary.BigEndian.Uint64(body), body[messageIDSize:])
}

// sendShort sends a message of at most maxShortMessage bytes, or a packet of memberlist.
func (t *transport) sendShort(kind frameKind, p *peer, payload []byte) {
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	*buffer = t.sealer.appendMessage((*buffer)[:0], payload, p)
	// Two nodes that exchange no heartbeats are often silent for a keepalive. That is no reason to relay a ping.
	t.sendFrame(kind, *buffer, p, kind == kindMessage || !p.hasPath())
}

// Message is a payload that another node, or this one, has passed to Send.
type Message struct {
	// From is the sender's name. A witness can use the name of another witness, but not that of a node.
	From string
	// Trusted is false if this daemon has the node key, and the sender has proved only the witness key.
	Trusted bool
	Payload []byte
}

func (t *transport) deliverMessage(from *sender, payload []byte, p *peer) {
	if !from.trusted && !p.rateLimit.allow(len(payload), t.now()) {
		t.counts.dropped.Add(1)
		return
	}
	t.deliver(Message{From: from.name, Trusted: from.trusted, Payload: payload})
}
