package nfs

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"

	"haven/internal/diag"
)

// This file has the three calls of ONC RPC (RFC 5531) that the agent makes.

// service is a version of an RPC program.
type service struct {
	name             string
	program, version uint32
	port             uint16 // 0: ask rpcbind
}

const nfsPort = 2049

var (
	rpcbind = service{name: "rpcbind", program: 100000, version: 3, port: 111}
	nfs3    = service{name: "nfsd", program: 100003, version: 3, port: nfsPort}
	nfs4    = service{name: "nfsd", program: 100003, version: 4, port: nfsPort}
	mountd  = service{name: mountDaemon, program: 100005, version: 3}
	lockd   = service{name: "lockd", program: 100021, version: 4}
	statd   = service{name: statusMonitor, program: 100024, version: 1}
)

const (
	procedureNull    = 0
	procedureGetAddr = 3 // of rpcbind; RFC 1833
	procedureNotify  = 6 // of statd; X/Open XNFS, chapter 11

	maxReply     = 1024    // bytes
	lastFragment = 1 << 31 // in the length that precedes a message over TCP
)

// peer is a host that answers calls.
type peer struct {
	network string // tcp, udp, tcp6 or udp6; Go and rpcbind use the same names
	host    string
	source  net.Addr // nil: any
}

// ping calls the service on this node. The error wraps errDown if the service is not running.
func (s service) ping(ctx context.Context) error {
	_, err := peer{network: "tcp", host: "127.0.0.1"}.call(ctx, s, procedureNull, nil)
	return err
}

// notifyRestart tells a client's statd that the server with that address has restarted.
func notifyRestart(ctx context.Context, client string, server netip.Addr, stateNumber uint32) error {
	p := peer{network: "udp", host: client, source: net.UDPAddrFromAddrPort(netip.AddrPortFrom(server, 0))}
	if server.Is6() {
		p.network = "udp6"
	}
	args := appendString(nil, server.String())
	args = appendNumbers(args, stateNumber)
	_, err := p.call(ctx, statd, procedureNotify, args)
	return err
}

// call calls a procedure once, and returns its result.
func (p peer) call(ctx context.Context, s service, procedure uint32, args []byte) ([]byte, error) {
	port, err := p.portOf(ctx, s)
	if err != nil {
		return nil, err
	}

	const typeCall, rpcVersion = 0, 2
	id := rand.Uint32()
	request := appendNumbers(nil, id, typeCall, rpcVersion, s.program, s.version, procedure)
	request = appendNumbers(request, 0, 0, 0, 0) // no credential, no verifier
	request = append(request, args...)

	address := net.JoinHostPort(p.host, strconv.Itoa(int(port)))
	reply, err := p.exchange(ctx, address, request)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, diag.Errorf("%s %w: nothing listens on %s", s.name, errDown, diag.Own(address))
	case err != nil && ctx.Err() != nil:
		return nil, diag.Errorf("%s is not responding on %s", s.name, diag.Own(address))
	case err != nil:
		return nil, diag.Errorf("call %s: %w", s.name, err)
	}
	result, ok := parseReply(reply, id)
	if !ok {
		return nil, diag.Errorf("%s on %s has rejected a call", s.name, diag.Own(address))
	}
	return result, nil
}

// portOf returns the port of a service.
func (p peer) portOf(ctx context.Context, s service) (uint16, error) {
	if s.port != 0 {
		return s.port, nil
	}
	args := appendNumbers(nil, s.program, s.version)
	args = appendString(args, p.network)
	args = appendNumbers(args, 0, 0) // no address, no owner
	result, err := p.call(ctx, rpcbind, procedureGetAddr, args)
	if errors.Is(err, errDown) {
		// An upgrade of the package stops rpcbind for a while. That says nothing about the service.
		return 0, diag.New("rpcbind is not running, and NFS 3 needs it: systemctl start rpcbind")
	}
	if err != nil {
		return 0, err
	}
	port, ok := parsePort(result)
	if !ok {
		return 0, diag.Errorf("%s %w: it is not registered with rpcbind", s.name, errDown)
	}
	return port, nil
}

// exchange sends a message and returns the reply.
func (p peer) exchange(ctx context.Context, address string, request []byte) ([]byte, error) {
	dialer := net.Dialer{LocalAddr: p.source}
	conn, err := dialer.DialContext(ctx, p.network, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	stream := strings.HasPrefix(p.network, "tcp")
	if stream {
		request = append(appendNumbers(nil, lastFragment|uint32(len(request))), request...)
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}

	reply := make([]byte, maxReply)
	if !stream {
		n, err := conn.Read(reply)
		return reply[:n], err
	}
	var length uint32
	if err := binary.Read(conn, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	n, err := io.ReadFull(conn, reply[:min(length&^lastFragment, maxReply)])
	return reply[:n], err
}

// parseReply returns the result in a successful reply to the call with that ID.
func parseReply(reply []byte, id uint32) (result []byte, ok bool) {
	const typeReply, accepted, success = 1, 0, 0
	header := appendNumbers(nil, id, typeReply, accepted)
	header = appendNumbers(header, 0, 0) // no verifier
	header = appendNumbers(header, success)
	return bytes.CutPrefix(reply, header)
}

// parsePort returns the port of a universal address, which ends with its two bytes: 127.0.0.1.8.1 (RFC 5665).
func parsePort(result []byte) (port uint16, ok bool) {
	parts := strings.Split(strings.TrimRight(string(result), "\x00"), ".")
	if len(parts) < 3 {
		return 0, false
	}
	for _, part := range parts[len(parts)-2:] {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil {
			return 0, false
		}
		port = port<<8 | uint16(n)
	}
	return port, port != 0
}

// appendNumbers and appendString encode XDR (RFC 4506).
func appendNumbers(b []byte, numbers ...uint32) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	return b
}

func appendString(b []byte, s string) []byte {
	b = appendNumbers(b, uint32(len(s)))
	b = append(b, s...)
	padding := (4 - len(s)%4) % 4
	return append(b, make([]byte, padding)...)
}
