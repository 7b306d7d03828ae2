package checks

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"haven/config"
	"haven/internal/diag"
)

func init() { register(config.CheckDNS, prepareDNS) }

// dnsProbe asks a DNS server (RFC 1035) one question. The server is
// up if it answers NOERROR with a matching record of the requested type.
// The probe uses UDP, and TCP if the answer is truncated.
//
// Unless the check sets record, the probe asks for the PTR of an address, the A of a name, or without either the SOA of
// ".".
type dnsProbe struct {
	to     netip.AddrPort
	source netip.Addr
	name   string
	record uint16
	expect netip.Addr // set if expect is an address, which must then match exactly
	match  matcher
}

func prepareDNS(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	p := &dnsProbe{to: to, source: t.Check.Source, name: t.Check.Send, record: dns.TypeA}
	address, err := netip.ParseAddr(t.Check.Send)
	switch {
	case t.Check.Send == "":
		p.name = "."
		p.record = dns.TypeSOA
	case err == nil:
		p.record = dns.TypePTR
	}
	if t.Check.Record != "" {
		var known bool
		p.record, known = dns.StringToType[strings.ToUpper(t.Check.Record)]
		if !known || p.record == dns.TypeNone {
			return nil, diag.Errorf("record %q is not a DNS record type such as A, AAAA, PTR, SOA, NS, MX, TXT or SRV",
				t.Check.Record)
		}
	}
	if address.IsValid() && p.record == dns.TypePTR {
		p.name, err = dns.ReverseAddr(address.WithZone("").String())
		if err != nil {
			return nil, err
		}
	}
	if _, ok := dns.IsDomainName(p.name); !ok {
		return nil, diag.Errorf("send %q is not a DNS name", t.Check.Send)
	}
	p.name = dns.Fqdn(p.name)
	c := t.Check
	p.expect, err = netip.ParseAddr(c.Expect)
	if err == nil {
		c.Expect = ""
	}
	p.match, err = newMatcher(c)
	return p, err
}

func (p *dnsProbe) Probe(ctx context.Context) Result {
	q := new(dns.Msg).SetQuestion(p.name, p.record) // with a random ID and recursion desired
	answer, err := p.exchange(ctx, "udp", q)
	if err == nil && answer.Truncated {
		answer, err = p.exchange(ctx, "tcp", q)
		if err != nil {
			err = stepError("retried over TCP because the answer was truncated", err)
		}
	}
	if err != nil {
		return failed("%s: %s", p.question(), describeError(err))
	}
	if err := p.validate(answer); err != nil {
		return failed("%s: %s", p.question(), err)
	}
	return passed()
}

func (p *dnsProbe) question() string { return "DNS " + dns.TypeToString[p.record] + " of " + p.name }

func (p *dnsProbe) exchange(ctx context.Context, network string, q *dns.Msg) (*dns.Msg, error) {
	packet, err := q.Pack()
	if err != nil {
		return nil, err
	}
	conn, err := dialTo(ctx, network, p.to, p.source)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var answer *dns.Msg
	if network == "udp" {
		err := exchangeDatagram(ctx, conn, packet, func(b []byte) (bool, error) {
			a, err := parseDNSResponse(q, b)
			answer = a
			return err == nil, err
		})
		return answer, err
	}
	return exchangeDNSOverTCP(q, packet, conn)
}

// exchangeDNSOverTCP asks over TCP.
func exchangeDNSOverTCP(q *dns.Msg, packet []byte, conn net.Conn) (*dns.Msg, error) {
	// The library's framing allocates at most 64 KiB.
	c := &dns.Conn{Conn: conn}
	if _, err := c.Write(packet); err != nil {
		return nil, err
	}
	b, err := c.ReadMsgHeader(nil)
	if err != nil {
		return nil, err
	}
	return parseDNSResponse(q, b)
}

// parseDNSResponse unpacks an answer to a question; anything else is an error.
func parseDNSResponse(q *dns.Msg, b []byte) (*dns.Msg, error) {
	a := new(dns.Msg)
	err := a.Unpack(b)
	// A truncated packet may still have a complete header and question.
	if err != nil && !a.Truncated {
		return nil, diag.Errorf("a packet that is not a DNS message (%w)", err)
	}
	switch {
	case a.Id != q.Id:
		return nil, diag.New("a packet whose ID does not match the query")
	case !a.Response:
		return nil, diag.New("a packet that is a query, not a response")
	case len(a.Question) == 0 && a.Rcode != dns.RcodeSuccess:
		return a, nil // a server that could not read the question does not repeat it
	case len(a.Question) != 1 || a.Question[0].Qtype != q.Question[0].Qtype || !strings.EqualFold(a.Question[0].Name, q.Question[0].Name):
		return nil, diag.New("a response to a different query")
	}
	return a, nil
}

// validate returns nil if an answer proves that the server works.
func (p *dnsProbe) validate(a *dns.Msg) error {
	if a.Rcode != dns.RcodeSuccess {
		name := dns.RcodeToString[a.Rcode]
		if name == "" {
			name = fmt.Sprintf("code %d", a.Rcode)
		}
		return diag.Errorf("answered %s", name)
	}
	var found []string
	for _, rr := range a.Answer {
		if h := rr.Header(); h.Rrtype != p.record && p.record != dns.TypeANY {
			continue // the CNAMEs on the way
		}
		text := strings.TrimPrefix(rr.String(), rr.Header().String())
		if p.matches(text) {
			return nil
		}
		found = append(found, text)
	}
	if len(found) == 0 {
		return diag.New("answered without such a record")
	}
	slices.Sort(found) // servers rotate records; keep the reason stable
	return diag.Errorf("returned the unexpected answer %s", excerpt([]byte(strings.Join(found, ", "))))
}

// matches reports whether a record matches the expectation.
func (p *dnsProbe) matches(text string) bool {
	if p.expect.IsValid() {
		got, err := netip.ParseAddr(text)
		if err != nil || got.Unmap() != p.expect.Unmap() {
			return false
		}
	}
	return p.match.check([]byte(text)) == nil
}
