package checks

import (
	"strings"
	"testing"

	"golang.org/x/net/ipv4"
)

const echoHeader = "\x00\x00\x00\x00\x00\x01\x00\x02"

func TestOnlyTheEchoOfTheTokenIsAReply(t *testing.T) {
	ipHeader := "\x45" + strings.Repeat("\x00", 19)
	request := "\x08" + echoHeader[1:] + "token"
	for packet, want := range map[string]bool{
		echoHeader + "token":            true,
		ipHeader + echoHeader + "token": true,
		echoHeader + "other":            false,
		"token":                         false,
		request:                         false,
		"\x03" + echoHeader[1:] + ipHeader + request: false, // destination unreachable
	} {
		if got := isReply([]byte(packet), ipv4.ICMPTypeEchoReply, "token"); got != want {
			t.Errorf("%q: %v, want %v", packet, got, want)
		}
	}
}

// FuzzReply parses arbitrary bytes, which any host may send in place of a reply.
func FuzzReply(f *testing.F) {
	f.Add(echoHeader + "token")
	f.Add(echoHeader)
	f.Fuzz(func(t *testing.T, packet string) {
		if isReply([]byte(packet), ipv4.ICMPTypeEchoReply, "token") && !strings.Contains(packet, "token") {
			t.Errorf("%q counts as a reply", packet)
		}
	})
}
