package eventloop

import (
	"log/slog"
	"slices"

	"haven/cluster/protocol"
)

// packetSize is the payload limit for batching, in bytes; with headers it fits IPv6's minimum MTU.
// A longer message is sent alone, and membership splits it.
const packetSize = 1050

// longView is the number of groups from which a view is encoded outside the loop.
const longView = 200

// outbox batches the messages of one round of the loop. Most messages come in pairs for the same node, and each packet
// costs both nodes some wakeups.
type outbox struct {
	send     func(to, topic string, packet []byte) // safe for concurrent use; it does not keep the packet
	log      *slog.Logger
	messages map[string][]protocol.Message // by node; the slices are reused
	packet   []byte                        // reused buffer
}

func newOutbox(send func(to, topic string, packet []byte), log *slog.Logger) *outbox {
	return &outbox{send: send, log: log, messages: map[string][]protocol.Message{}}
}

// put queues a message for a node, in order. It drops earlier messages that the new one
// supersedes: with many groups they are long and frequent.
func (o *outbox) put(to string, m protocol.Message) {
	queued := slices.DeleteFunc(o.messages[to], func(old protocol.Message) bool { return m.Replaces(&old) })
	o.messages[to] = append(queued, m)
}

// flush sends the queued messages.
func (o *outbox) flush() {
	for to, messages := range o.messages {
		packet := o.packet[:0]
		for i := range messages {
			m := &messages[i]
			if m.View != nil && len(m.View.Groups) >= longView {
				go o.sendAlone(to, *m) // a view never changes, and need not arrive in order
				continue
			}
			b := o.encode(to, m)
			switch {
			case b == nil:
			case len(b) > packetSize:
				if len(packet) > 0 {
					o.send(to, "", packet)
				}
				o.send(to, m.Topic(), b)
				packet = packet[:0]
			case len(packet) == 0:
				packet = append(packet, b...)
			case len(packet)+1+len(b) > packetSize:
				o.send(to, "", packet)
				packet = append(packet[:0], b...)
			default:
				packet = append(append(packet, '\n'), b...)
			}
		}
		if len(packet) > 0 {
			o.send(to, "", packet)
		}
		clear(messages) // a message may be large
		o.messages[to] = messages[:0]
		o.packet = packet
	}
}

func (o *outbox) sendAlone(to string, m protocol.Message) {
	if b := o.encode(to, &m); b != nil {
		o.send(to, m.Topic(), b)
	}
}

// encode returns nil after an error.
func (o *outbox) encode(to string, m *protocol.Message) []byte {
	b, err := m.Encode()
	if err != nil {
		o.log.Error("dropping a message that cannot be encoded", "to", to, "error", err)
	}
	return b
}
