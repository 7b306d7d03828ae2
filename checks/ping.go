package checks

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

func init() { register(config.CheckPing, preparePing) }

// pingProbe sends an echo request, and again at a third and at two thirds of its
// time: a lost packet is not a dead server. An answer from any of the addresses is enough.
type pingProbe struct {
	from netip.Addr
	to   []netip.Addr // of one family
}

func preparePing(t Target, _ Options) (Probe, error) {
	if len(t.Check.Addresses) > 0 {
		return &pingProbe{from: t.Check.Source, to: t.Check.Addresses}, nil
	}
	to, err := address(t)
	if err != nil {
		return nil, err
	}
	return &pingProbe{from: t.Check.Source, to: []netip.Addr{to}}, nil
}

func (p *pingProbe) Probe(ctx context.Context) Result {
	v6 := p.to[0].Is6()
	round, replied, err := pings.register(v6)
	if err != nil {
		noteError(ctx, err)
		return failed("%v", err)
	}
	defer pings.unregister(v6, round)
	retryInterval := process.Remaining(ctx) / 3
	timer := time.NewTimer(retryInterval)
	defer timer.Stop()
	var sendErr error
	for tries := 1; ; tries++ {
		for _, to := range p.to {
			sendErr = pings.send(v6, p.from, to, round)
			if tries == 1 && errors.Is(sendErr, errClosedSocket) {
				return failed("%v", sendErr)
			}
		}
	wait:
		for {
			select {
			case <-ctx.Done():
				if sendErr != nil {
					return failed("the ping cannot be sent: %s", describeError(sendErr))
				}
				return failed("ping timed out")
			case from := <-replied:
				if slices.ContainsFunc(p.to, func(to netip.Addr) bool { return to.WithZone("") == from.WithZone("") }) {
					return passed()
				}
			case <-timer.C:
				if tries < 3 {
					timer.Reset(retryInterval)
					break wait
				}
			}
		}
	}
}

// pings holds the sockets shared by all ping checks: one for each IP version,
// opened on first use.
var pings = pinger{}

var errClosedSocket = diag.New("the socket for pings is closed")

type pinger struct {
	mu      sync.Mutex
	sockets [2]familySocket // IPv4, IPv6
}

// familySocket is one IP version's socket.
type familySocket struct {
	socket  *icmpSocket
	token   uint64 // tells our replies from those of others on this node
	round   uint64
	pending map[uint64]chan netip.Addr // the waiting probe for each request
}

func (p *pinger) family(v6 bool) *familySocket {
	if v6 {
		return &p.sockets[1]
	}
	return &p.sockets[0]
}

// register opens the socket if necessary and returns a new request number. The
// channel receives the source of each reply until unregister is called.
func (p *pinger) register(v6 bool) (round uint64, replied chan netip.Addr, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.family(v6)
	if s.socket != nil && s.socket.Broken() {
		go s.socket.Close() // Close waits for the reader, which may be waiting for the lock
		s.socket = nil
	}
	if s.socket == nil {
		token := rand.Uint64()
		socket, err := openICMP(v6, func(r echoReply) { p.handleReply(v6, token, r) })
		if err != nil {
			return 0, nil, err
		}
		s.socket = socket
		s.token = token
		if s.pending == nil {
			s.pending = map[uint64]chan netip.Addr{}
		}
	}
	s.round++
	replied = make(chan netip.Addr, 1)
	s.pending[s.round] = replied
	return s.round, replied, nil
}

func (p *pinger) send(v6 bool, from, to netip.Addr, round uint64) error {
	p.mu.Lock()
	socket := p.family(v6).socket
	token := p.family(v6).token
	p.mu.Unlock()
	if socket == nil {
		return errClosedSocket
	}
	if err := socket.Send(from, to, token, round); err != nil {
		return diag.Errorf("ping: %w", err)
	}
	return nil
}

func (p *pinger) handleReply(v6 bool, token uint64, r echoReply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.family(v6)
	if r.Token != token || s.token != token {
		return
	}
	select {
	case s.pending[r.Round] <- r.From: // unknown round: a nil channel, never ready
	default:
	}
}

// unregister stops waiting for a reply.
func (p *pinger) unregister(v6 bool, round uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.family(v6).pending, round)
}
