// Package wake makes idle clients of NFS 4.1 and later notice a new server at once, so that its grace period can end.
//
// A Linux client that gets the callback CB_RECALL_SLOT sends a SEQUENCE (RFC 8881, 20.8). If its connection is reset
// then, the client reconnects, learns of the restart, and reclaims its state. So the owner records each client's sessions
// and connections (recorder.go), and the next owner sends that callback on the dead connections (call.go).
//
// The kernel alone decides when the grace period ends. A call that is lost or left out only costs the wait.
package wake

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"net/netip"
	"os"
	"slices"
	"time"

	"haven/internal/tcp"
)

const (
	// patience is how long the silence of some clients may delay the virtual IP for all. It allows for a slow client, and
	// the caller's context limits the sum.
	patience = 250 * time.Millisecond
	// askInterval is the time between two attempts to reach a client.
	askInterval = 110 * time.Millisecond
)

// Session is an NFS session.
type Session struct {
	ID    []byte `json:"id"`
	Minor uint32 `json:"minor"` // version
}

// Client is an idle connection of a client, as the next owner needs to know it.
type Client struct {
	Server  netip.AddrPort `json:"server"`
	Address netip.AddrPort `json:"address"`
	// Sessions has the connection's session, or those that it may belong to.
	Sessions []Session `json:"sessions"`
	// Boundary is a sequence number at which the client has had only whole replies.
	Boundary uint32 `json:"boundary"`
	// Slack is how far the client may have come beyond Boundary, and still have only whole replies. TCP does not split
	// less than a segment.
	Slack uint32 `json:"slack"`
}

func (c Client) connection() tcp.Connection {
	return tcp.Connection{Local: c.Server, Remote: c.Address}
}

// isBetweenReplies reports whether a client that expects that sequence number is known not to be in the middle of a reply.
// It would take the callback for the rest of that reply, which may be the content of a file.
func (c Client) isBetweenReplies(expected uint32) bool { return expected-c.Boundary < c.Slack }

// ask makes a client say where it is. Unlike a tickle ACK, a repetition of old data is answered however recently the client
// has answered another one. A firewall passes one of the two acknowledgements; see tcp.TickleVariants.
func (c Client) ask(sender *tcp.Sender) {
	old := make([]byte, 2)
	for _, acknowledgement := range []uint32{0, 1 << 31} {
		sender.Send(c.connection(), c.Boundary-2*uint32(len(old)), acknowledgement, old)
	}
}

// Call wakes the clients of a virtual IP, and returns how many have reacted. This node must have announced the address,
// so that it gets their packets. It must not have the address yet, or its kernel would reset the connections too early.
func Call(ctx context.Context, ip netip.Addr, clients []Client) (woken int, err error) {
	unlocated := map[tcp.Connection]Client{}
	for _, c := range clients {
		unlocated[c.connection()] = c
	}
	connections := slices.Collect(maps.Keys(unlocated))
	called := map[tcp.Connection]bool{}

	err = converse(ctx, ip, patience, conversation{
		ask: func(sender *tcp.Sender) {
			for _, c := range unlocated {
				c.ask(sender)
			}
		},
		isOver: func() bool { return len(unlocated)+len(called) == 0 },
		handle: func(sender *tcp.Sender, s tcp.Segment) (isProgress bool) {
			if c, ok := unlocated[s.Connection]; ok {
				delete(unlocated, s.Connection)
				// A client that sends data is awake, and one in the middle of a reply is waiting for it. Both return by themselves.
				if s.IsBare && c.isBetweenReplies(s.Acknowledgement) {
					called[s.Connection] = true
					sender.Send(s.Connection, s.Acknowledgement, s.Sequence, callbacks(c.Sessions))
				}
				return true
			}
			if !called[s.Connection] || s.IsBare {
				return false
			}
			delete(called, s.Connection)
			woken++
			return true
		},
	})
	for some := range slices.Chunk(connections, tcp.MaxTickles) {
		_ = tcp.ForgetTickles(some) // the daemon's own tickle ACKs repeat that, and report an error
	}
	return woken, err
}

// conversation is an exchange of segments with some connections.
type conversation struct {
	ask    func(*tcp.Sender) // is repeated for the connections that have yet to answer
	handle func(*tcp.Sender, tcp.Segment) (isProgress bool)
	isOver func() bool
}

// converse returns when the conversation is over, when it has made no progress for the timeout, or when ctx ends.
func converse(ctx context.Context, ip netip.Addr, timeout time.Duration, c conversation) error {
	capture, err := tcp.OpenCapture(ip, tcp.NFSPort, tcp.OnlyHeaders)
	if err != nil {
		return err
	}
	defer capture.Close()
	sender, err := tcp.OpenSender(ip)
	if err != nil {
		return err
	}
	defer sender.Close()

	var nextQuestion time.Time
	for progress := time.Now(); !c.isOver() && time.Since(progress) < timeout && ctx.Err() == nil; {
		if !time.Now().Before(nextQuestion) {
			c.ask(sender)
			nextQuestion = time.Now().Add(askInterval)
		}
		segment, err := capture.Receive(nextQuestion)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil:
			return err
		case c.handle(sender, segment):
			progress = time.Now()
		}
	}
	return nil
}

// callbacks returns the RPC records that call the sessions. Only the first call on a slot has a known sequence ID. So each
// session is called on the last slot of a Linux client, which nfsd hardly ever uses, and on the first one, which all have.
func callbacks(sessions []Session) (records []byte) {
	const (
		typeCall, rpcVersion                    = 0, 2
		program, programVersion, compound       = 0x40000000, 1, 1 // the program that Linux chooses
		authSys, authSysSize                    = 1, 20
		operationSequence, operationRecallSlot  = 11, 10
		firstSequenceID, lastSlot, targetSlotID = 1, 15, 1
		lastFragment                            = 1 << 31
	)
	for i, s := range sessions {
		for _, slot := range []uint32{lastSlot, 0} {
			id := uint32(i)<<8 | slot
			call := slices.Concat(
				numbers(id, typeCall, rpcVersion, program, programVersion, compound),
				numbers(authSys, authSysSize, 0, 0, 0, 0, 0), // root, without a host name or further groups
				numbers(0, 0),             // no verifier
				numbers(0, s.Minor, 0, 2), // no tag, no identifier, and two operations
				numbers(operationSequence), s.ID,
				numbers(firstSequenceID, slot, slot, 0, 0), // not to be cached, and without referring calls
				numbers(operationRecallSlot, targetSlotID),
			)
			records = slices.Concat(records, numbers(lastFragment|uint32(len(call))), call)
		}
	}
	return records
}

// numbers encodes XDR (RFC 4506).
func numbers(values ...uint32) []byte {
	encoded, _ := binary.Append(nil, binary.BigEndian, values) // fails only for other types
	return encoded
}
