package checks

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/md5" // RADIUS has no other hash function
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"haven/config"
	"haven/internal/diag"
)

func init() { register(config.CheckRadius, prepareRadius) }

// radiusProbe asks a RADIUS server to accept a login (RFC 2865), using PAP;
// or, where the check has no login, for its status (RFC 5997). The server is
// up if it answers Access-Accept, signed with the shared secret.
//
// Requests carry a Message-Authenticator (RFC 3579, 3.2) as their first attribute, without which servers hardened
// against forged answers (CVE-2024-3596) stay silent. If an answer has that attribute, the probe verifies the
// attribute.
type radiusProbe struct {
	t     Target
	to    netip.AddrPort
	match matcher
}

const (
	radiusRequest   = 1
	radiusAccept    = 2
	radiusReject    = 3
	radiusChallenge = 11
	radiusStatus    = 12

	radiusUser          = 1
	radiusPassword      = 2
	radiusNASAddress    = 4
	radiusReplyMessage  = 18
	radiusNASIdentifier = 32
	radiusMessageAuth   = 80
	radiusNASAddress6   = 95

	radiusHeader = 20
	maxRadius    = 4096
)

func prepareRadius(t Target, _ Options) (Probe, error) {
	to, err := endpoint(t)
	if err != nil {
		return nil, err
	}
	if t.Check.Secret == "" && t.Check.SecretFile == "" {
		return nil, diag.New("the radius check needs the secret it shares with the server: secret or secret_file")
	}
	if len(t.Check.Login) > 253 {
		return nil, diag.New("the login of a radius check is limited to 253 bytes")
	}
	m, err := newMatcher(t.Check)
	if err != nil {
		return nil, err
	}
	return &radiusProbe{t, to, m}, nil
}

func (p *radiusProbe) Probe(ctx context.Context) Result {
	secret, err := secretOf(p.t.Check.Secret, p.t.Check.SecretFile)
	if err != nil {
		return resultOf(err)
	}
	pass, err := password(p.t.Check)
	if err != nil {
		return resultOf(err)
	}
	conn, err := dialTo(ctx, "udp", p.to, p.t.Check.Source)
	if err != nil {
		return resultOf(err)
	}
	defer conn.Close()
	from, _ := conn.LocalAddr().(*net.UDPAddr)
	packet, err := radiusPacket(p.t.Check.Login, pass, []byte(secret), from.AddrPort().Addr().Unmap())
	if err != nil {
		return resultOf(err)
	}
	err = exchangeDatagram(ctx, conn, packet, func(b []byte) (bool, error) {
		a, err := parseRadiusReply(packet, b, []byte(secret))
		if err != nil {
			return false, err
		}
		return true, p.validate(a)
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return failed("timed out; a RADIUS server also does not respond if it does not know this node or its secret")
	}
	return resultOf(err)
}

// validate returns nil if an answer proves that the server works.
func (p *radiusProbe) validate(a radiusReply) error {
	text := ""
	if len(a.message) > 0 {
		text = ": " + excerpt(a.message)
	}
	switch a.code {
	case radiusAccept:
		if err := p.match.check(a.message); err != nil {
			return diag.Errorf("Access-Accept, but its message %w", err)
		}
		return nil
	case radiusReject:
		return diag.Errorf("Access-Reject for %s%s", p.t.Check.Login, text)
	case radiusChallenge:
		return diag.Errorf("Access-Challenge for %s: the check can answer with its password only%s", p.t.Check.Login, text)
	}
	return diag.Errorf("an answer with the code %d, not Access-Accept%s", a.code, text)
}

// radiusPacket builds a request. The request is resent unchanged, so the server recognises duplicates.
func radiusPacket(login, pass string, secret []byte, from netip.Addr) ([]byte, error) {
	b := make([]byte, radiusHeader, 256)
	rand.Read(b[1:2])
	rand.Read(b[4:radiusHeader])
	b[0] = radiusStatus
	b = append(b, radiusMessageAuth, 18)
	b = append(b, make([]byte, md5.Size)...)
	if login != "" {
		hidden, err := radiusHide(pass, secret, b[4:radiusHeader])
		if err != nil {
			return nil, err
		}
		b[0] = radiusRequest
		b = appendRadiusAttribute(b, radiusUser, []byte(login))
		b = appendRadiusAttribute(b, radiusPassword, hidden)
	}
	switch {
	case from.Is4():
		b = appendRadiusAttribute(b, radiusNASAddress, from.AsSlice())
	case from.Is6():
		b = appendRadiusAttribute(b, radiusNASAddress6, from.AsSlice())
	}
	b = appendRadiusAttribute(b, radiusNASIdentifier, []byte("haven"))
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	sum := hmac.New(md5.New, secret)
	sum.Write(b)
	copy(b[radiusHeader+2:], sum.Sum(nil))
	return b, nil
}

func appendRadiusAttribute(b []byte, kind byte, value []byte) []byte {
	return append(append(b, kind, byte(2+len(value))), value...)
}

// radiusHide hides a password (RFC 2865, 5.2).
func radiusHide(pass string, secret, authenticator []byte) ([]byte, error) {
	if len(pass) > 128 {
		return nil, diag.New("request not sent: a RADIUS password is limited to 128 bytes")
	}
	hidden := make([]byte, max((len(pass)+15)/16, 1)*16)
	copy(hidden, pass)
	before := authenticator
	for i := 0; i < len(hidden); i += 16 {
		h := md5.New()
		h.Write(secret)
		h.Write(before)
		before = hidden[i : i+16]
		for j, x := range h.Sum(nil) {
			before[j] ^= x
		}
	}
	return hidden, nil
}

// radiusReply is a parsed answer.
type radiusReply struct {
	code    byte
	message []byte // the Reply-Messages, one after another
}

// parseRadiusReply parses the answer to a request and verifies it with the shared
// secret.
func parseRadiusReply(request, b, secret []byte) (radiusReply, error) {
	if len(b) < radiusHeader {
		return radiusReply{}, diag.Errorf("a packet of %d bytes, too short for RADIUS", len(b))
	}
	n := int(binary.BigEndian.Uint16(b[2:]))
	if n < radiusHeader || n > len(b) || n > maxRadius {
		return radiusReply{}, diag.Errorf("a packet of %d bytes that claims %d", len(b), n)
	}
	b = b[:n] // what follows is padding
	if b[1] != request[1] {
		return radiusReply{}, diag.New("a packet whose ID does not match the request")
	}
	// The signature covers the answer with the request's authenticator in place
	// of its own.
	signed := bytes.Clone(b)
	copy(signed[4:radiusHeader], request[4:radiusHeader])
	h := md5.New()
	h.Write(signed)
	h.Write(secret)
	if !hmac.Equal(h.Sum(nil), b[4:radiusHeader]) {
		return radiusReply{}, diag.New("an answer that is not signed with our secret: the server has a different one, or the answer is forged")
	}
	a := radiusReply{code: b[0]}
	for i := radiusHeader; i < len(b); {
		if len(b)-i < 2 || b[i+1] < 2 || int(b[i+1]) > len(b)-i {
			return radiusReply{}, diag.New("an answer with a malformed attribute")
		}
		kind := b[i]
		value := b[i+2 : i+int(b[i+1])]
		switch kind {
		case radiusReplyMessage:
			a.message = append(a.message, value...)
		case radiusMessageAuth:
			zeroed := bytes.Clone(signed)
			if len(value) != md5.Size {
				return radiusReply{}, diag.New("an answer with a malformed Message-Authenticator")
			}
			clear(zeroed[i+2 : i+2+md5.Size])
			sum := hmac.New(md5.New, secret)
			sum.Write(zeroed)
			if !hmac.Equal(sum.Sum(nil), value) {
				return radiusReply{}, diag.New("an answer whose Message-Authenticator is wrong")
			}
		}
		i += int(b[i+1])
	}
	return a, nil
}
