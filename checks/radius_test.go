package checks

import (
	"bytes"
	"crypto/hmac"
	"crypto/md5"
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	"haven/config"
)

// radiusServer shares no code with the check. It verifies the request's signature and
// signs its answer.
func radiusServer(t *testing.T, secret string, answer func(user, pass string) (code byte, attributes []byte)) netip.AddrPort {
	return listenUDP(t, func(p []byte) [][]byte {
		var user, pass string
		ours := make([]byte, md5.Size)
		unsigned := bytes.Clone(p)
		if len(p) < 20 || int(binary.BigEndian.Uint16(p[2:])) != len(p) || p[20] != 80 {
			t.Errorf("malformed packet % x", p)
			return nil
		}
		for a := p[20:]; len(a) > 0; a = a[a[1]:] {
			value := a[2:a[1]]
			switch a[0] {
			case 1:
				user = string(value)
			case 2:
				before := p[4:20]
				var plain []byte
				for ; len(value) > 0; value = value[16:] {
					h := md5.Sum(append([]byte(secret), before...))
					for i := range h {
						plain = append(plain, h[i]^value[i])
					}
					before = value[:16]
				}
				pass = string(bytes.TrimRight(plain, "\x00"))
			case 80:
				copy(ours, value)
			}
		}
		clear(unsigned[22:38])
		sum := hmac.New(md5.New, []byte(secret))
		sum.Write(unsigned)
		if !hmac.Equal(sum.Sum(nil), ours) {
			return nil // a real server also ignores a request with the wrong secret
		}
		if (p[0] == 12) != (user == "") {
			t.Errorf("wrong code %d for user %q", p[0], user)
		}
		code, attributes := answer(user, pass)
		a := append([]byte{code, p[1], 0, 0}, p[4:20]...)
		a = append(a, 80, 18)
		a = append(a, make([]byte, 16)...)
		a = append(a, attributes...)
		binary.BigEndian.PutUint16(a[2:], uint16(len(a)))
		sum = hmac.New(md5.New, []byte(secret))
		sum.Write(a)
		copy(a[22:], sum.Sum(nil))
		signed := md5.Sum(append(bytes.Clone(a), secret...))
		copy(a[4:], signed[:])
		forged := bytes.Clone(a)
		forged[0] = 2
		return [][]byte{[]byte("junk"), forged, append(a, "padding"...)}
	})
}

func TestRadius(t *testing.T) {
	t.Parallel()
	long := "a password of more than sixteen bytes, and than thirty-two"
	to := radiusServer(t, "s3cret", func(user, pass string) (byte, []byte) {
		switch {
		case user == "":
			return 2, nil
		case user == "otp":
			return 11, []byte("\x12\x06code")
		case user == "joe" && (pass == "x" || pass == long) || user == "nobody" && pass == "":
			return 2, []byte("\x12\x07hello\x12\x06 joe")
		}
		return 3, []byte("\x12\x04no")
	})
	fast := time.Second
	for _, c := range []struct {
		check  config.HealthCheck
		reason string
	}{
		{config.HealthCheck{}, ""},
		{config.HealthCheck{Login: "joe", Password: "x"}, ""},
		{config.HealthCheck{Login: "joe", Password: long, Expect: "hello joe"}, ""},
		{config.HealthCheck{Login: "nobody"}, ""},
		{config.HealthCheck{Login: "joe", Password: "x", Expect: "hello jim"}, `Access-Accept, but its message "hello joe" does not contain "hello jim"`},
		{config.HealthCheck{Login: "joe", Password: "y"}, `Access-Reject for joe: "no"`},
		{config.HealthCheck{Login: "otp", Password: "y"}, `Access-Challenge for otp: the check can answer with its password only: "code"`},
		{config.HealthCheck{Login: "joe", Password: "x", Secret: "other", Timeout: fast},
			"timed out; a RADIUS server also does not respond if it does not know this node or its secret"},
	} {
		c.check.Type = config.CheckRadius
		if c.check.Secret == "" {
			c.check.Secret = "s3cret"
		}
		wantResult(t, once(t, to, c.check), c.reason)
	}
	// The answer is not signed with our secret.
	to = listenUDP(t, func(p []byte) [][]byte {
		return [][]byte{append([]byte{2, p[1], 0, 20}, make([]byte, 16)...)}
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckRadius, Secret: "x", Timeout: fast}),
		"timed out, only unrelated packets: an answer that is not signed with our secret: the server has a different one, or the answer is forged")
	// The UDP port is closed, which the kernel reports at once.
	wantResult(t, once(t, closedUDPPort(t), config.HealthCheck{Type: config.CheckRadius, Secret: "x"}), "connection refused")
}

// closedUDPPort returns a port that refuses datagrams, and that no other test can get. A connected socket receives
// only from its peer.
func closedUDPPort(t *testing.T) netip.AddrPort {
	t.Helper()
	conn, err := net.Dial("udp", "127.0.0.1:9")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return netip.MustParseAddrPort(conn.LocalAddr().String())
}

// TestRadiusHides is the example of RFC 2865, 7.1.
func TestRadiusHides(t *testing.T) {
	t.Parallel()
	authenticator := []byte("\x0f\x40\x3f\x94\x73\x97\x80\x57\xbd\x83\xd5\xcb\x98\xf4\x22\x7a")
	got, err := radiusHide("arctangent", []byte("xyzzy5461"), authenticator)
	if want := "\x0d\xbe\x70\x8d\x93\xd4\x13\xce\x31\x96\xe4\x3f\x78\x2a\x0a\xee"; err != nil || string(got) != want {
		t.Errorf("the hidden password is % x (%v), want % x", got, err, want)
	}
}

// An answer with a valid Response Authenticator but a wrong Message-Authenticator is
// rejected. An attacker can forge the first without the secret (CVE-2024-3596).
func TestRadiusMessageAuthenticator(t *testing.T) {
	t.Parallel()
	to := listenUDP(t, func(p []byte) [][]byte {
		a := append([]byte{2, p[1], 0, 38}, p[4:20]...)
		a = append(a, 80, 18)
		a = append(a, make([]byte, 16)...)
		signed := md5.Sum(append(bytes.Clone(a), 'x'))
		copy(a[4:], signed[:])
		return [][]byte{a}
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckRadius, Secret: "x", Timeout: time.Second}),
		"timed out, only unrelated packets: an answer whose Message-Authenticator is wrong")
}

// The server drops the first two packets. Each retransmission must be identical.
func TestRadiusRequestIsRetransmitted(t *testing.T) {
	t.Parallel()
	var seen [][]byte
	to := listenUDP(t, func(p []byte) [][]byte {
		if seen = append(seen, bytes.Clone(p)); len(seen) < 3 {
			return nil
		}
		if !bytes.Equal(seen[0], seen[1]) || !bytes.Equal(seen[0], p) {
			t.Error("a retransmission differs from the first packet")
		}
		a := append([]byte{2, p[1], 0, 20}, p[4:20]...)
		signed := md5.Sum(append(bytes.Clone(a), 'x'))
		copy(a[4:], signed[:])
		return [][]byte{a}
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckRadius, Secret: "x", Timeout: 3 * time.Second}), "")
}

// No packet is accepted as an answer unless it is signed with the secret.
func FuzzRadius(f *testing.F) {
	request, err := radiusPacket("joe", "x", []byte("secret"), netip.MustParseAddr("127.0.0.1"))
	if err != nil {
		f.Fatal(err)
	}
	request[1] = 'b'
	f.Add([]byte("\x02b\x00\x14aaaaaaaaaaaaaaaa"), false)
	f.Add([]byte("\x02b\x00\x16aaaaaaaaaaaaaaaa\x12\x02"), true)
	f.Add([]byte("\x02b\x00\x16aaaaaaaaaaaaaaaa\x50\x12"), true)
	f.Fuzz(func(t *testing.T, b []byte, sign bool) {
		if n := len(b); sign && n >= 20 && n <= maxRadius {
			b = bytes.Clone(b)
			b[1] = request[1]
			binary.BigEndian.PutUint16(b[2:], uint16(n))
			copy(b[4:20], request[4:20])
			sum := md5.Sum(append(bytes.Clone(b), "secret"...))
			copy(b[4:], sum[:])
		}
		a, err := parseRadiusReply(request, b, []byte("secret"))
		if err == nil && !sign {
			t.Errorf("an unsigned packet was accepted: %+v", a)
		}
	})
}
