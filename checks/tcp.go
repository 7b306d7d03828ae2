package checks

import (
	"context"
	"net"
	"net/netip"

	"haven/config"
)

func init() {
	register(config.CheckTCP, prepareTCP)
	register(config.CheckOn, func(Target, Options) (Probe, error) {
		return ProbeFunc(func(context.Context) Result { return passed() }), nil
	})
	register(config.CheckOff, func(Target, Options) (Probe, error) {
		return ProbeFunc(func(context.Context) Result { return failed("its check is disabled") }), nil
	})
}

// tcpProbe only connects. It then resets the connection, so that neither side keeps the connection in TIME_WAIT.
type tcpProbe struct {
	to     netip.AddrPort
	source netip.Addr
}

func prepareTCP(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	return &tcpProbe{to: to, source: t.Check.Source}, nil
}

func (p *tcpProbe) Probe(ctx context.Context) Result {
	conn, err := connect(ctx, "tcp", p.to, p.source)
	if err != nil {
		return resultOf(err)
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	conn.Close()
	return passed()
}
