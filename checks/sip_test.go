package checks

import (
	"bufio"
	"io"
	"net"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"haven/config"
)

// sipAnswers validates a request and returns the answers, with CALL replaced by its
// Call-ID.
func sipAnswers(t *testing.T, request []byte, answers ...string) [][]byte {
	r := textproto.NewReader(bufio.NewReader(strings.NewReader(string(request))))
	line, err := r.ReadLine()
	head, err2 := r.ReadMIMEHeader()
	if err != nil || err2 != nil || !strings.HasPrefix(line, "OPTIONS sip:") ||
		head.Get("Cseq") != "1 OPTIONS" || !strings.Contains(head.Get("Via"), ";branch=z9hG4bK") ||
		head.Get("Content-Length") != "0" || head.Get("Max-Forwards") == "" || !strings.Contains(head.Get("From"), ";tag=") || head.Get("To") == "" {
		t.Errorf("malformed request %q: %v, %v", request, err, err2)
	}
	var out [][]byte
	for _, a := range answers {
		out = append(out, []byte(strings.ReplaceAll(strings.ReplaceAll(a, "CALL", head.Get("Call-Id")), "\n", "\r\n")))
	}
	return out
}

func TestSIP(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		check   config.HealthCheck
		answers []string
		reason  string
	}{
		{"up", config.HealthCheck{}, []string{"junk", "SIP/2.0 503 no\nCall-ID: another\n\n",
			"SIP/2.0 100 Trying\nCall-ID: CALL\n\n", "SIP/2.0 200 OK\ni: CALL\nAllow: INVITE\nContent-Length: 2\n\nhi"}, ""},
		{"allows", config.HealthCheck{Match: "(?m)^Allow:.*INVITE"}, []string{"SIP/2.0 200 OK\ncall-id : CALL\nAllow: BYE, INVITE\n\n"}, ""},
		{"does not allow", config.HealthCheck{Expect: "REFER"}, []string{"SIP/2.0 200 OK\nCall-ID: CALL\n\n"},
			`the answer to OPTIONS: "SIP/2.0 200 OK\nCall-ID: ID" does not contain "REFER"`},
		{"busy", config.HealthCheck{}, []string{"SIP/2.0 503 Service Unavailable\nCall-ID: CALL\n\n"},
			`the answer to OPTIONS is "SIP/2.0 503 Service Unavailable", not 200`},
		{"6xx status", config.HealthCheck{}, []string{"SIP/2.0 603 Decline\nCall-ID: CALL\n\n"}, `the answer to OPTIONS is "SIP/2.0 603 Decline", not 200`},
		{"never done", config.HealthCheck{Timeout: time.Second}, []string{"SIP/2.0 100 Trying\nCall-ID: CALL\n\n"},
			`timed out, only unrelated packets: "SIP/2.0 100 Trying", which is not final`},
		{"another protocol", config.HealthCheck{Timeout: time.Second}, []string{"HTTP/1.1 200 OK\n\n"},
			`timed out, only unrelated packets: invalid reply: "HTTP/1.1 200 OK" is not a SIP response`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Type = config.CheckSIP
			to := listenUDP(t, func(p []byte) [][]byte { return sipAnswers(t, p, c.answers...) })
			v := once(t, to, c.check)
			if i := strings.Index(v.Reason, "Call-ID: "); i >= 0 { // random
				v.Reason = v.Reason[:i] + "Call-ID: ID" + v.Reason[i+strings.Index(v.Reason[i:], `"`):]
				v.Reason = strings.ReplaceAll(v.Reason, `"…`, `"`)
			}
			wantResult(t, v, c.reason)
		})
	}
	to := listen(t, func(conn net.Conn) {
		var request []byte
		for r := bufio.NewReader(conn); !strings.HasSuffix(string(request), "\r\n\r\n"); {
			b, err := r.ReadByte()
			if err != nil {
				t.Error(err)
				return
			}
			request = append(request, b)
		}
		for _, a := range sipAnswers(t, request, "SIP/2.0 100 Trying\nCall-ID: CALL\nContent-Length: 3\n\nabc", "\nSIP/2.0 200 OK\nCall-ID: CALL\n\n") {
			conn.Write(a)
		}
		io.Copy(io.Discard, conn)
	})
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckSIP, Send: "tcp", Login: "ldirectord@lb"}), "")
}

// Only a packet with status 200 may count as up.
func FuzzSIP(f *testing.F) {
	f.Add("SIP/2.0 200 OK\r\ni: x\r\nl: 2\r\n\r\nab")
	f.Add("SIP/2.0 999 OK\r\n\r\n")
	f.Add("\r\n\r\nSIP/2.0 600 \r\nCall-ID\r\n\r\n")
	f.Fuzz(func(t *testing.T, packet string) {
		a, err := readSIP(bufio.NewReader(strings.NewReader(packet)))
		if err != nil {
			return
		}
		if a.code < 100 || a.code > 699 || !strings.Contains(packet, a.status) || !strings.Contains(packet, a.callID) {
			t.Errorf("%q is %+v", packet, a)
		}
		p := sipProbe{}
		if answer, err := p.validate(a, "x"); answer && err == nil && !strings.Contains(packet, "SIP/2.0 200") {
			t.Errorf("%q is up", packet)
		}
	})
}
