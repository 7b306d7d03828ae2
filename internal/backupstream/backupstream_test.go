package backupstream

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

func init() { stallTimeout = time.Second }

type answer = func(ctx context.Context, request Request, pipe *os.File) error

// listen passes one connection to serve, after its marker.
func listen(t *testing.T, serve func(net.Conn)) netip.AddrPort {
	t.Parallel()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() {
		listener.Close()
		<-done
	})
	go func() {
		defer close(done)
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = conn.Read(make([]byte, 1))
		serve(conn)
	}()
	return listener.Addr().(*net.TCPAddr).AddrPort()
}

// primary serves the unit db, whose password is secret.
func primary(t *testing.T, a answer) netip.AddrPort {
	return listen(t, func(conn net.Conn) {
		Serve(context.Background(), conn, func(unit string) (Source, bool) { return Source{"secret", a}, unit == "db" })
	})
}

func TestABackupArrivesAlthoughItsProgramPauses(t *testing.T) {
	data := make([]byte, 1<<20+1)
	rand.Read(data)
	at := primary(t, func(_ context.Context, request Request, pipe *os.File) error {
		if request != Backup {
			return errors.New("another request")
		}
		time.Sleep(2 * stallTimeout)
		_, err := pipe.Write(data)
		return err
	})
	var got bytes.Buffer
	if err := Fetch(t.Context(), at, "db", "secret", Backup, &got); err != nil || !bytes.Equal(got.Bytes(), data) {
		t.Errorf("got %d bytes: %v", got.Len(), err)
	}
}

func TestAFailureAfterSomeDataIsReported(t *testing.T) {
	at := primary(t, func(_ context.Context, _ Request, pipe *os.File) error {
		_, _ = pipe.WriteString("half")
		return errors.New("disk on fire")
	})
	if err := Fetch(t.Context(), at, "db", "secret", Backup, io.Discard); err == nil || err.Error() != "disk on fire" {
		t.Errorf("the error is %v", err)
	}
}

// impostor completes the handshake with any client, and sends some data.
func impostor(password string, then func(net.Conn)) func(net.Conn) {
	return func(raw net.Conn) {
		config, _ := newConfig("db", password)
		config.VerifyConnection = nil
		conn := tls.Server(raw, config)
		_, _ = conn.Read(make([]byte, 1))
		_ = writeFrame(conn, frameData, []byte("12345data"))
		then(conn)
	}
}

func TestOnlyACompleteAnswerOfThePrimaryCounts(t *testing.T) {
	for name, serve := range map[string]func(net.Conn){
		"another password": impostor("guess", func(conn net.Conn) { _ = writeFrame(conn, frameEnd, make([]byte, headerSize)) }),
		"no end":           impostor("secret", func(conn net.Conn) { conn.Close() }),
		"silence":          impostor("secret", func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) }),
		"a huge frame":     impostor("secret", func(conn net.Conn) { _, _ = conn.Write([]byte("d\xff\xff\xff\xff")) }),
	} {
		t.Run(name, func(t *testing.T) {
			if Fetch(t.Context(), listen(t, serve), "db", "secret", Backup, io.Discard) == nil {
				t.Error("the backup counts as complete")
			}
		})
	}
}

func TestStrangersGetNothing(t *testing.T) {
	genuine, _ := newConfig("db", "secret")
	for name, change := range map[string]func(*tls.Config){
		"another password":        func(*tls.Config) {},
		"no certificate":          func(c *tls.Config) { c.Certificates = nil },
		"the certificate, no key": func(c *tls.Config) { c.Certificates[0].Certificate = genuine.Certificates[0].Certificate },
		"another unit":            func(c *tls.Config) { c.Certificates, c.NextProtos = genuine.Certificates, []string{"other"} },
		"no unit":                 func(c *tls.Config) { c.Certificates, c.NextProtos = genuine.Certificates, nil },
		"TLS 1.2": func(c *tls.Config) {
			c.Certificates, c.MinVersion, c.MaxVersion = genuine.Certificates, tls.VersionTLS12, tls.VersionTLS12
		},
	} {
		t.Run(name, func(t *testing.T) {
			at := primary(t, func(context.Context, Request, *os.File) error {
				t.Error("a backup was started")
				return nil
			})
			raw, err := net.Dial("tcp", at.String())
			if err != nil {
				t.Fatal(err)
			}
			defer raw.Close()
			config, _ := newConfig("db", "guess")
			config.VerifyConnection = nil
			change(config)
			_, _ = raw.Write([]byte{Marker})
			conn := tls.Client(raw, config)
			_, _ = conn.Write([]byte{byte(Backup)})
			if got, err := io.ReadAll(conn); len(got) > 0 || err == nil {
				t.Errorf("got %q, and the error %v", got, err)
			}
		})
	}
}

func TestTheProgramEndsWhenTheClientLeaves(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	ended := make(chan struct{})
	at := primary(t, func(ctx context.Context, _ Request, _ *os.File) error {
		defer close(ended)
		leave()
		<-ctx.Done()
		return nil
	})
	if err := Fetch(ctx, at, "db", "secret", Backup, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
	<-ended
}

// blockedWriter accepts nothing until its channel is closed.
type blockedWriter chan struct{}

func (w blockedWriter) Write(b []byte) (int, error) {
	<-w
	return len(b), nil
}

func TestTheProgramEndsWhenTheClientStalls(t *testing.T) {
	ended := make(blockedWriter)
	at := primary(t, func(_ context.Context, _ Request, pipe *os.File) error {
		defer close(ended)
		for {
			if _, err := pipe.WriteString(strings.Repeat("x", 1<<16)); err != nil {
				return nil
			}
		}
	})
	if Fetch(t.Context(), at, "db", "secret", Backup, ended) == nil {
		t.Error("the backup counts as complete")
	}
}
