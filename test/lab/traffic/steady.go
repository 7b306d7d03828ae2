package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// steady pings the server and holds a connection to it, until the file that it creates is removed.
func (v *client) steady(ctx context.Context, file string) error {
	server, err := netip.ParseAddrPort(v.address)
	if err != nil {
		return err
	}
	p, err := newPinger(server.Addr())
	if err != nil {
		return err
	}
	defer p.socket.Close()
	go p.listen()
	// Until the neighbour is resolved, the kernel keeps only a few packets.
	if _, err := v.request(ctx); err != nil {
		return err
	}

	holding, release := context.WithCancel(ctx)
	defer release()
	held := make(chan error, 1)
	v.connected = make(chan struct{})
	go func() { held <- v.hold(holding) }()
	select {
	case <-v.connected:
	case err := <-held:
		return err
	}
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		return err
	}

	tick := time.Tick(v.interval)
	for ctx.Err() == nil && err == nil {
		p.send()
		_, err = os.Stat(file)
		<-tick
	}

	release()
	holdErr := <-held
	lost := p.lost(v.timeout)
	fmt.Fprintf(v.out, "%d pings, %d lost\n", p.sent, len(lost))
	if len(lost) > 0 {
		const clock = "15:04:05.000"
		return errors.Join(fmt.Errorf("pings were lost from %s to %s",
			lost[0].Format(clock), lost[len(lost)-1].Format(clock)), holdErr)
	}
	return holdErr
}

// pinger tells lost pings from late ones: it waits for each answer until the very end.
type pinger struct {
	socket         *net.IPConn
	to             net.Addr
	request, reply icmp.Type
	sent           uint64

	mu      sync.Mutex
	pending map[uint64]time.Time // when the pings without an answer were sent, by number
}

func newPinger(to netip.Addr) (*pinger, error) {
	p := &pinger{
		to:      &net.IPAddr{IP: to.AsSlice()},
		request: ipv4.ICMPTypeEcho,
		reply:   ipv4.ICMPTypeEchoReply,
		pending: map[uint64]time.Time{},
	}
	network := "ip4:1"
	if to.Is6() {
		network = "ip6:58"
		p.request = ipv6.ICMPTypeEchoRequest
		p.reply = ipv6.ICMPTypeEchoReply
	}
	var err error
	p.socket, err = net.ListenIP(network, nil)
	if err != nil {
		return nil, err
	}
	// As much as the kernel allows: replies queue up there while this process is not scheduled.
	return p, p.socket.SetReadBuffer(16 << 20)
}

func (p *pinger) send() {
	p.sent++
	p.mu.Lock()
	p.pending[p.sent] = time.Now()
	p.mu.Unlock()

	echo := &icmp.Echo{
		ID:   os.Getpid() & 0xffff,
		Seq:  int(p.sent & 0xffff),
		Data: binary.BigEndian.AppendUint64(nil, p.sent),
	}
	m := icmp.Message{Type: p.request, Body: echo}
	if packet, err := m.Marshal(nil); err == nil {
		_, _ = p.socket.WriteTo(packet, p.to) // a ping that cannot be sent is lost
	}
}

func (p *pinger) listen() {
	buffer := make([]byte, 1500)
	for {
		n, from, err := p.socket.ReadFrom(buffer)
		if err != nil {
			return
		}
		m, err := icmp.ParseMessage(p.reply.Protocol(), buffer[:n])
		if err != nil || m.Type != p.reply || from.String() != p.to.String() {
			continue
		}
		if echo, ok := m.Body.(*icmp.Echo); ok && echo.ID == os.Getpid()&0xffff && len(echo.Data) == 8 {
			p.mu.Lock()
			delete(p.pending, binary.BigEndian.Uint64(echo.Data))
			p.mu.Unlock()
		}
	}
}

// lost waits for late answers, and returns when the other pings were sent, in order.
func (p *pinger) lost(timeout time.Duration) []time.Time {
	deadline := time.Now().Add(timeout)
	for {
		p.mu.Lock()
		pending := slices.SortedFunc(maps.Values(p.pending), time.Time.Compare)
		p.mu.Unlock()
		if len(pending) == 0 || time.Now().After(deadline) {
			return pending
		}
		time.Sleep(10 * time.Millisecond)
	}
}
