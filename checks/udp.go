package checks

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"time"

	"haven/config"
	"haven/internal/process"
)

func init() { register(config.CheckUDP, prepareUDP) }

// icmpErrorTimeout is how long to wait for an ICMP error if no answer is expected.
// That error comes at once or never.
const icmpErrorTimeout = time.Second

// udpProbe sends a packet. A server that refuses the packet is down. An answer is required only with expect or match.
type udpProbe struct {
	to      netip.AddrPort
	source  netip.Addr
	payload []byte
	match   matcher
}

func prepareUDP(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	return &udpProbe{to: to, source: t.Check.Source, payload: []byte(t.Check.Send), match: m}, nil
}

func (p *udpProbe) Probe(ctx context.Context) Result {
	conn, err := dialTo(ctx, "udp", p.to, p.source)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	if !p.match.empty() {
		return resultOf(exchangeDatagram(ctx, conn, p.payload, func(reply []byte) (bool, error) {
			if err := p.match.check(reply); err != nil {
				return false, err
			}
			return true, nil
		}))
	}
	if _, err := conn.Write(p.payload); err != nil {
		return resultOf(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(min(icmpErrorTimeout, process.Remaining(ctx)/2))); err != nil {
		return resultOf(err)
	}
	var b [1]byte
	_, err = conn.Read(b[:])
	notRefused := errors.Is(err, os.ErrDeadlineExceeded) && ctx.Err() == nil
	if err == nil || notRefused {
		return passed()
	}
	return resultOf(err)
}
