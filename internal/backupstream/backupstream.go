// Package backupstream carries a physical backup of a database from the primary's daemon to a replica's node, over the
// cluster's TCP port.
//
// The client sends Marker, and then speaks TLS 1.3, with the database's unit as the application protocol. Each side proves
// that it has the key that is derived from the database's replication password. The client sends one byte, its Request.
// The server answers with frames, of which the last says whether the backup is complete.
package backupstream

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// Marker is the first byte of a connection. It differs from that of TLS, with which a joining node begins.
const Marker = 'B'

// Request is what a client asks for.
type Request byte

const (
	Check  Request = 'c' // only whether a backup can be made
	Backup Request = 'b'
)

// A frame has a kind, the length of its contents in four bytes, and the contents.
const (
	frameData = 'd' // an empty one shows that the server is alive
	frameEnd  = 'e' // has the error, or nothing

	headerSize   = 5
	maxFrameSize = 64 << 10 // of the contents
)

const (
	connectTimeout = 5 * time.Second
	// refusalDelay keeps a refused connection open. The number of connections is limited, so this limits the rate of
	// handshakes.
	refusalDelay = time.Second
)

// stallTimeout is how long each side waits for the other. A backup that cannot write may be blocking the primary's
// commits. Tests shorten the timeout.
var stallTimeout = 20 * time.Second

// newConfig returns the TLS configuration for both sides.
func newConfig(unit, password string) (*tls.Config, error) {
	seed := sha256.Sum256([]byte("haven: key for backups: " + password))
	key := ed25519.NewKeyFromSeed(seed[:])
	public := key.Public().(ed25519.PublicKey)
	template := new(x509.Certificate)
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{unit},
		Certificates:           []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		SessionTicketsDisabled: true,
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // there is no authority: the key itself is compared
		VerifyConnection: func(state tls.ConnectionState) error {
			if !public.Equal(state.PeerCertificates[0].PublicKey) {
				return diag.New("the other node has a different replication password")
			}
			return nil
		},
	}, nil
}

// Fetch sends a request to the daemon at an address, and writes the answer to w. It returns nil only if the answer is
// complete.
func Fetch(ctx context.Context, at netip.AddrPort, unit, password string, request Request, w io.Writer) error {
	dialer := net.Dialer{Timeout: connectTimeout}
	raw, err := dialer.DialContext(ctx, "tcp", at.String())
	if err != nil {
		return diag.Errorf("cannot reach havend: %w; open TCP port %d between the nodes", err, at.Port())
	}
	defer raw.Close()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()

	conn, err := sendRequest(ctx, raw, unit, password, request)
	if err != nil {
		return diag.Errorf("havend at %s refuses the connection: %w; check that it has the primary, and this version of Haven", at, err)
	}
	err = receive(conn, w)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func sendRequest(ctx context.Context, raw net.Conn, unit, password string, request Request) (net.Conn, error) {
	config, err := newConfig(unit, password)
	if err != nil {
		return nil, err
	}
	raw.SetDeadline(time.Now().Add(connectTimeout))
	if _, err := raw.Write([]byte{Marker}); err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	_, err = conn.Write([]byte{byte(request)})
	return conn, err
}

func receive(conn net.Conn, w io.Writer) error {
	buffer := make([]byte, maxFrameSize)
	for {
		kind, contents, err := readFrame(conn, buffer)
		switch {
		case err != nil:
			return diag.Errorf("the connection to havend was lost: %w", err)
		case kind == frameEnd && len(contents) > 0:
			return errors.New(process.Printable(string(contents)))
		case kind == frameEnd:
			return nil
		}
		if _, err := w.Write(contents); err != nil {
			return err
		}
	}
}

func readFrame(conn net.Conn, buffer []byte) (kind byte, contents []byte, err error) {
	conn.SetReadDeadline(time.Now().Add(stallTimeout))
	var header [headerSize]byte
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > maxFrameSize {
		return 0, nil, diag.New("a frame is too large")
	}
	_, err = io.ReadFull(conn, buffer[:size])
	return header[0], buffer[:size], err
}

// Source is a database whose backups can be fetched.
type Source struct {
	Password string
	// Answer writes the answer to a pipe, which it may pass to a program. It must return soon after the context ends.
	Answer func(ctx context.Context, request Request, pipe *os.File) error
}

// Serve answers one connection whose Marker has been read. The caller limits the time and the bytes for the
// authentication, and closes the connection. find returns the source for a unit, or false to refuse the client.
func Serve(ctx context.Context, raw net.Conn, find func(unit string) (Source, bool)) {
	var source Source
	conn := tls.Server(raw, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		for _, unit := range hello.SupportedProtos {
			if found, ok := find(unit); ok {
				source = found
				return newConfig(unit, source.Password)
			}
		}
		return nil, diag.New("no such primary")
	}})
	request := make([]byte, 1)
	if _, err := io.ReadFull(conn, request); err != nil {
		_ = process.Pause(ctx, refusalDelay) // the connection is closed in any case
		return
	}

	conn.SetDeadline(time.Time{})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = conn.Read(make([]byte, 1)) // the client sends no more, so Read returns when the client is gone
		cancel()
	}()

	frame := make([]byte, headerSize)
	if err := send(ctx, conn, source, Request(request[0])); err != nil {
		frame = append(frame, err.Error()...)
	}
	_ = writeFrame(conn, frameEnd, frame) // without the last frame, the client fails too
}

// send passes on what the source writes. When send returns, the source has ended.
func send(ctx context.Context, conn net.Conn, source Source, request Request) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		defer w.Close()
		answered <- source.Answer(ctx, request, w)
	}()

	err = forward(conn, r)
	cancel()
	r.Close()
	return cmp.Or(err, <-answered)
}

// forward sends the contents of a pipe until its end.
func forward(conn net.Conn, pipe *os.File) error {
	buffer := make([]byte, headerSize+maxFrameSize)
	for {
		pipe.SetReadDeadline(time.Now().Add(stallTimeout / 4))
		n, err := pipe.Read(buffer[headerSize:])
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if err := writeFrame(conn, frameData, buffer[:headerSize+n]); err != nil {
			return err
		}
	}
}

// writeFrame fills in the header, for which frame has room before the contents.
func writeFrame(conn net.Conn, kind byte, frame []byte) error {
	frame[0] = kind
	binary.BigEndian.PutUint32(frame[1:], uint32(len(frame)-headerSize))
	conn.SetWriteDeadline(time.Now().Add(stallTimeout))
	_, err := conn.Write(frame)
	return err
}
