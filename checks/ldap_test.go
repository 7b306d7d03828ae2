package checks

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"

	"haven/config"
)

// ldapMessage encodes a response with the given message ID and operation.
func ldapMessage(id int64, op ber.Tag, parts ...*ber.Packet) []byte {
	m := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, "")
	m.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, id, ""))
	a := ber.Encode(ber.ClassApplication, ber.TypeConstructed, op, nil, "")
	for _, p := range parts {
		a.AppendChild(p)
	}
	m.AppendChild(a)
	return m.Bytes()
}

func ldapResult(id int64, op ber.Tag, code int, text string) []byte {
	return ldapMessage(id, op, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), ldapText(""), ldapText(text))
}

func ldapText(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

// serveLDAP knows the users "" and cn=joe, with the password x, and the entry dc=example.
func serveLDAP(t *testing.T) func(net.Conn) {
	return func(conn net.Conn) {
		for r := bufio.NewReader(conn); ; {
			m, err := ber.ReadPacket(r)
			if err != nil {
				return
			}
			id, _ := m.Children[0].Value.(int64)
			ask := m.Children[1]
			switch ask.Tag {
			case 0: // bind
				user, _ := ask.Children[1].Value.(string)
				code, text := 49, "who?"
				if pass := ask.Children[2].Data.String(); user == "" && pass == "" || user == "cn=joe" && pass == "x" {
					code, text = 0, ""
				}
				conn.Write(ldapResult(id, 1, code, text))
			case 3: // search
				base, _ := ask.Children[0].Value.(string)
				code := 32
				switch base {
				case "dc=example":
					code = 0
					conn.Write(ldapMessage(id, 4, ldapText("DC=example"), ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, "")))
				case "dc=empty":
					code = 0
				}
				conn.Write(ldapResult(id, 5, code, ""))
			default:
				t.Errorf("unexpected request %d", ask.Tag)
			}
		}
	}
}

func TestLDAP(t *testing.T) {
	t.Parallel()
	to := listen(t, serveLDAP(t))
	for _, c := range []struct {
		check  config.HealthCheck
		reason string
	}{
		{config.HealthCheck{}, ""},
		{config.HealthCheck{Login: "cn=joe", Password: "x"}, ""},
		{config.HealthCheck{Login: "cn=joe", Password: "y"}, `the bind as cn=joe: the server returned code 49, Invalid Credentials, "who?"`},
		{config.HealthCheck{Send: "dc=example"}, ""},
		{config.HealthCheck{Send: "dc=example", Match: "^(?i)dc=example$"}, ""},
		{config.HealthCheck{Send: "dc=example", Expect: "dc=other"}, `the DN "DC=example" does not contain "dc=other"`},
		{config.HealthCheck{Send: "dc=none"}, "the search for dc=none: the server returned code 32, No Such Object"},
		{config.HealthCheck{Send: "dc=empty"}, "the search for dc=empty returned 0 entries, not one"},
	} {
		c.check.Type = config.CheckLDAP
		wantResult(t, once(t, to, c.check), c.reason)
	}
	to = listen(t, func(conn net.Conn) { bufio.NewReader(conn).ReadByte(); conn.(*net.TCPConn).SetLinger(0) })
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckLDAP}), "an anonymous bind: connection reset by the server")
	to = listen(t, func(conn net.Conn) { act(t, conn, "S: SSH-2.0-OpenSSH\nclose") })
	if v := once(t, to, config.HealthCheck{Type: config.CheckLDAP}); v.OK || v.Reason == "timed out" {
		t.Errorf("SSH: %+v", v)
	}
}

// FuzzLDAP answers a probe's bind or search with arbitrary bytes, then closes. The probe
// must not keep waiting, or pass without a valid answer.
func FuzzLDAP(f *testing.F) {
	entry := ldapMessage(2, 4, ldapText("dc=example"), ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSequence, nil, ""))
	f.Add(ldapResult(1, 1, 0, ""), false)
	f.Add(ldapResult(1, 1, 49, "no"), false)
	f.Add(append(bytes.Clone(entry), ldapResult(2, 5, 0, "")...), true)
	f.Add(bytes.Replace(entry, []byte("dc=example"), []byte("dc=exam\xff\xff\xff"), 1), true)
	f.Add([]byte("\x30\x84\xff\xff\xff\xff\x02"), false)
	f.Add(ldapResult(1, 13, 0, ""), false)
	none, err := newMatcher(config.HealthCheck{})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, answer []byte, search bool) {
		here, there := net.Pipe()
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer there.Close()
			question := make([]byte, 4096)
			there.Read(question)
			if search {
				there.Write(ldapResult(1, 1, 0, ""))
				there.Read(question)
			}
			there.Write(answer)
		}()
		check := config.HealthCheck{Type: config.CheckLDAP}
		// The library checks a result's message ID and code, but not its operation.
		good := slices.ContainsFunc(answer, func(b byte) bool { return b&0xe0 == 0x60 })
		if search {
			check.Send, good = "dc=example", bytes.Contains(answer, []byte{0x64}) // an entry
		}
		p := &ldapProbe{t: Target{Check: check}, match: none}
		err := p.bindAndSearch(ctx, newLimitedConn(ctx, here), "")
		if err == nil && !good {
			t.Errorf("up after % x", answer)
		}
		if err != nil && (err.Error() == "" || strings.Contains(err.Error(), "panic")) {
			t.Errorf("the reason is %q", err)
		}
		if ctx.Err() != nil {
			t.Errorf("the probe kept waiting after the server closed: %v", err)
		}
		here.Close()
		<-done
	})
}
