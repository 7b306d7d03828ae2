package checks

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"haven/config"
)

// dnsServer answers over UDP and TCP, on the same port.
func dnsServer(t *testing.T, answer func(w dns.ResponseWriter, q *dns.Msg)) netip.AddrPort {
	t.Helper()
	var packets net.PacketConn
	var streams net.Listener
	for range 20 { // the free UDP port may be in use for TCP
		var err error
		if packets, err = net.ListenPacket("udp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		if streams, err = net.Listen("tcp", packets.LocalAddr().String()); err == nil {
			break
		}
		packets.Close()
	}
	if streams == nil {
		t.Fatal("there is no port free in UDP and TCP")
	}
	for _, s := range []*dns.Server{{PacketConn: packets}, {Listener: streams}} {
		started, done := make(chan struct{}), make(chan struct{})
		s.Handler, s.NotifyStartedFunc = dns.HandlerFunc(answer), func() { close(started) }
		go func() { _ = s.ActivateAndServe(); close(done) }()
		<-started
		t.Cleanup(func() { _ = s.Shutdown(); <-done })
	}
	return packets.LocalAddr().(*net.UDPAddr).AddrPort()
}

func TestDNS(t *testing.T) {
	t.Parallel()
	zone := map[string][]string{
		"A www.example.":              {"www.example. 60 IN CNAME web.example.", "web.example. 60 IN A 192.0.2.10", "web.example. 60 IN A 192.0.2.1"},
		"AAAA www.example.":           {"www.example. 60 IN AAAA 2001:db8::1"},
		"AAAA short.example.":         {"short.example. 60 IN CNAME web.example."},
		"PTR 1.2.0.192.in-addr.arpa.": {"1.2.0.192.in-addr.arpa. 60 IN PTR web.example."},
		"SOA .":                       {". 60 IN SOA a. b. 1 2 3 4 5"},
		"TXT www.example.": {`www.example. 60 IN TXT "` + strings.Repeat("x", 200) +
			`" "` + strings.Repeat("y", 200) + `" "` + strings.Repeat("z", 200) + `"`},
		"MX example.":                       {"example. 60 IN MX 10 mail.example."},
		"A 1.2.0.192.in-addr.arpa.example.": {},
	}
	to := dnsServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		a := new(dns.Msg).SetReply(q)
		records, ok := zone[dns.TypeToString[q.Question[0].Qtype]+" "+strings.ToLower(q.Question[0].Name)]
		switch {
		case q.Question[0].Name == "broken.example.":
			a.Rcode = dns.RcodeServerFailure
		case q.Question[0].Name == "strange.example.":
			a.Question[0].Name = "other.example."
		case q.Question[0].Name == "late.example.":
			a.Id++
		case !ok:
			a.Rcode = dns.RcodeNameError
		}
		for _, r := range records {
			rr, err := dns.NewRR(r)
			if err != nil {
				panic(err)
			}
			a.Answer = append(a.Answer, rr)
		}
		if w.LocalAddr().Network() == "udp" {
			a.Truncate(512)
		}
		w.WriteMsg(a)
	})
	for _, c := range []struct {
		check  config.HealthCheck
		reason string
	}{
		{config.HealthCheck{}, ""},
		{config.HealthCheck{Send: "www.example"}, ""},
		{config.HealthCheck{Send: "WWW.example.", Expect: "192.0.2.1"}, ""},
		{config.HealthCheck{Send: "www.example", Expect: "192.0.2.0"},
			`DNS A of www.example.: returned the unexpected answer "192.0.2.1, 192.0.2.10"`},
		{config.HealthCheck{Send: "www.example", Match: `\.1\d$`}, ""},
		{config.HealthCheck{Send: "www.example", Record: "aaaa", Expect: "2001:DB8:0::1"}, ""},
		{config.HealthCheck{Send: "short.example", Record: "AAAA"}, "DNS AAAA of short.example.: answered without such a record"},
		{config.HealthCheck{Send: "192.0.2.1", Expect: "web.example"}, ""},
		{config.HealthCheck{Send: "example", Record: "MX", Expect: "10 mail"}, ""},
		{config.HealthCheck{Send: "www.example", Record: "TXT", Match: "z{200}"}, ""}, // over TCP
		{config.HealthCheck{Send: "none.example"}, "DNS A of none.example.: answered NXDOMAIN"},
		{config.HealthCheck{Send: "broken.example"}, "DNS A of broken.example.: answered SERVFAIL"},
		{config.HealthCheck{Send: "strange.example", Timeout: time.Second},
			"DNS A of strange.example.: timed out, only unrelated packets: a response to a different query"},
		{config.HealthCheck{Send: "late.example", Timeout: time.Second},
			"DNS A of late.example.: timed out, only unrelated packets: a packet whose ID does not match the query"},
	} {
		c.check.Type = config.CheckDNS
		wantResult(t, once(t, to, c.check), c.reason)
	}
}

// Only a response with the query's ID and the expected record may count as up.
func FuzzDNS(f *testing.F) {
	q := new(dns.Msg).SetQuestion("www.example.", dns.TypeA)
	q.Id = 0x6162
	a := new(dns.Msg).SetReply(q)
	rr, err := dns.NewRR("www.example. 60 IN A 192.0.2.10")
	if err != nil {
		f.Fatal(err)
	}
	a.Answer = append(a.Answer, rr)
	packet, err := a.Pack()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(packet)
	f.Add(packet[:len(packet)-3])
	f.Add([]byte("ab\x85\x83"))
	p, err := prepareDNS(Target{Server: netip.MustParseAddrPort("127.0.0.1:53"),
		Check: config.HealthCheck{Type: config.CheckDNS, Send: "www.example", Expect: "192.0.2.10"}}, Options{})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := parseDNSResponse(q, b)
		if err != nil {
			return
		}
		if a.Id != q.Id || !a.Response {
			t.Errorf("wrongly accepted as the answer: %v", a)
		}
		if p.(*dnsProbe).validate(a) == nil && !strings.Contains(a.String(), "192.0.2.10") {
			t.Errorf("up with %v", a)
		}
	})
}
