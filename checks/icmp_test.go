package checks

import (
	"net/netip"
	"testing"

	"haven/test/machine"
)

// FuzzReply parses arbitrary bytes, which any host may send in place of a reply.
func FuzzReply(f *testing.F) {
	reply := []byte{0, 0, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9}
	f.Add(false, reply)
	f.Add(true, append([]byte{129}, reply[1:]...))
	f.Add(false, reply[:8])
	f.Add(false, []byte{11, 0, 0, 0, 0, 17, 0, 0, 0x45})
	f.Fuzz(func(t *testing.T, v6 bool, b []byte) {
		if r, ok := parseEchoReply(v6, b); ok && len(b) != len(reply) || ok && string(b[8:]) == string(reply[8:]) && (r.Token != 7 || r.Round != 9) {
			t.Errorf("%+v from %x", r, b)
		}
	})
}

func TestBrokenPingSocketIsReplaced(t *testing.T) {
	var p pinger
	if _, _, err := p.register(false); err != nil {
		machine.Skip(t, machine.Privilege, err)
	}
	broken := p.family(false).socket
	broken.Close()
	if _, _, err := p.register(false); err != nil {
		t.Fatal(err)
	}
	defer p.family(false).socket.Close()
	if p.family(false).socket == broken {
		t.Error("a broken socket was not replaced")
	}
}

func TestReplyToAnotherProcessIsIgnored(t *testing.T) {
	var p pinger
	replies := make(chan netip.Addr, 2)
	*p.family(false) = familySocket{token: 7, pending: map[uint64]chan netip.Addr{1: replies}}
	p.handleReply(false, 7, echoReply{Token: 8, Round: 1})
	p.handleReply(false, 7, echoReply{Token: 7, Round: 1})
	if len(replies) != 1 {
		t.Errorf("%d replies were accepted, want 1", len(replies))
	}
}
