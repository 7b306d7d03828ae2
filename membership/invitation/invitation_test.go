package invitation

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"haven/config"
	"haven/config/key"
)

// testHost is a cluster of n1 at 127.0.31.1, whose port is open to guests only.
type testHost struct {
	*Host
	t       *testing.T
	address string
	open    atomic.Bool
	deaf    atomic.Bool // a firewall drops UDP
	added   atomic.Int32
	refuses atomic.Value // why Add fails; empty: it does not
}

func newTestHost(t *testing.T) *testHost {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.31.1:0")
	if err != nil {
		t.Fatal(err)
	}
	packets, err := net.ListenPacket("udp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close(); packets.Close() })
	port := l.Addr().(*net.TCPAddr).Port
	x := &testHost{t: t, address: l.Addr().String()}
	x.refuses.Store("")
	c := config.Cluster{Name: "office", Port: port, Nodes: []config.Node{{Name: "n1", Addresses: []string{"127.0.31.1"}, Votes: 1}}}
	x.Host = NewHost(Options{
		Version: "1", Node: "n1", Keys: key.NewRing(key.Keys{theKey}), Log: slog.New(slog.DiscardHandler),
		Configuration: func() *config.Cluster { return &c },
		Admit:         x.open.Store,
		CheckVersion: func(version string) error {
			if version != "1" {
				return errors.New("too old")
			}
			return nil
		},
		Add: func(ctx context.Context, n config.Node, by string, hand func(string) error) error {
			if why := x.refuses.Load().(string); why != "" {
				return errors.New(why)
			}
			if err := hand("the file of " + n.Name); err != nil {
				return err
			}
			x.added.Add(1)
			return nil
		},
	})
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if !x.open.Load() {
				conn.Close()
				continue
			}
			go x.HandleConn(conn)
		}
	}()
	go func() {
		b := make([]byte, 1500)
		for {
			n, _, err := packets.ReadFrom(b)
			if err != nil {
				return
			}
			if !x.deaf.Load() {
				x.HandleDatagram(0, b[:n])
			}
		}
	}()
	return x
}

func (x *testHost) invite() string {
	x.t.Helper()
	token, _, err := x.Invite(Terms{By: "alice"})
	if err != nil {
		x.t.Fatal(err)
	}
	return token
}

// ask sends a join request from a machine at 127.0.31.2.
func (x *testHost) ask(address, token string) (*Grant, error) {
	g := Guest{Name: "n2", Addresses: []string{"127.0.31.2"}, Version: "1", Progress: func(string, ...any) {}}
	ctx, cancel := context.WithTimeout(x.t.Context(), 20*time.Second)
	x.t.Cleanup(cancel)
	return g.Ask(ctx, address, token)
}

func (x *testHost) joins(token string) {
	x.t.Helper()
	got, err := x.ask(x.address, token)
	if err != nil {
		x.t.Fatal(err)
	}
	defer got.Close()
	if err := got.Wait(); err != nil || got.File != "the file of n2" || got.Keys[0] != theKey {
		x.t.Errorf("%v, %+v", err, got)
	}
}

// A token admits exactly one machine. Case, spaces and hyphens do not matter. A failed
// attempt does not use it up.
func TestTokenIsUsedOnce(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token := x.invite()
	if _, err := x.ask(x.address, "A"+token[1:25]+"!"); !errors.Is(err, ErrRefused) {
		t.Errorf("a guessed token: %v", err)
	}
	x.refuses.Store("the moon is full")
	if _, err := x.ask(x.address, token); err == nil || !strings.Contains(err.Error(), "the moon is full") {
		t.Errorf("a configuration that is refused: %v", err)
	}
	x.refuses.Store("")
	x.joins(" " + strings.ToLower(token[:4]) + "-" + token[4:] + "\n")
	if _, err := x.ask(x.address, token); err == nil || x.added.Load() != 1 {
		t.Errorf("a used token: %v, %d were let in", err, x.added.Load())
	}
}

func TestNewTokenReplacesTheOld(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	old := x.invite()
	token := x.invite()
	if _, err := x.ask(x.address, old); !errors.Is(err, ErrRefused) {
		t.Errorf("the old token: %v", err)
	}
	x.expire(old) // must not affect the new token
	x.joins(token)
}

// A man in the middle that terminates TLS on both sides and relays the data gets nothing
// from the host, and no machine joins.
func TestManInTheMiddle(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token := x.invite()
	certificate, err := selfSignedCertificate()
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.31.3:0", &tls.Config{Certificates: []tls.Certificate{certificate}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var back atomic.Int64
	go func() {
		for {
			guest, err := l.Accept()
			if err != nil {
				return
			}
			host, err := tls.Dial("tcp", x.address, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				guest.Close()
				continue
			}
			go func() { _, _ = io.Copy(host, guest) }()
			go func() {
				n, _ := io.Copy(guest, host)
				back.Add(n)
				guest.Close()
			}()
		}
	}()
	if _, err := x.ask(l.Addr().String(), token); !errors.Is(err, ErrRefused) {
		t.Errorf("through a man in the middle: %v", err)
	}
	if back.Load() != 0 || x.added.Load() != 0 {
		t.Errorf("the host sent %d bytes to the man in the middle", back.Load())
	}
	x.joins(token)
}

// Unauthenticated peers that send nothing or garbage are disconnected. They do not use
// the token up.
func TestManyUnauthenticatedPeers(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token := x.invite()
	ended := make(chan struct{}, 1000)
	for i := range cap(ended) {
		conn, err := net.Dial("tcp", x.address)
		if err != nil {
			t.Fatal(err)
		}
		if i%2 == 0 {
			fmt.Fprintf(conn, "\x16\x03\x01\xff\xff nonsense")
		}
		go func() {
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
			ended <- struct{}{}
		}()
	}
	for range cap(ended) {
		select {
		case <-ended:
		case <-time.After(10 * time.Second):
			t.Fatal("an unauthenticated peer is still connected")
		}
	}
	x.joins(token)
}

// A guest whose port is in use gets an error with its address, and does not join. The token
// stays valid.
func TestUnreachableGuest(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token := x.invite()
	taken, err := net.ListenPacket("udp", net.JoinHostPort("127.0.31.2", x.address[strings.LastIndexByte(x.address, ':')+1:]))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.ask(x.address, token); err == nil || !strings.Contains(err.Error(), "127.0.31.2") || x.added.Load() != 0 {
		t.Errorf("its port is in use: %v", err)
	}
	taken.Close()
	x.joins(token)
}

// The advice depends on why the host cannot be reached.
func TestUnreachableHost(t *testing.T) {
	for want, cause := range map[string]error{
		"cannot resolve":    &net.DNSError{Name: "n1", IsNotFound: true},
		"havend is running": os.NewSyscallError("connect", syscall.ECONNREFUSED),
		"firewall":          os.ErrDeadlineExceeded,
	} {
		if err := explainDialError("n1:694", &net.OpError{Op: "dial", Err: cause}); !strings.Contains(err.Error(), want) || !errors.Is(err, cause) {
			t.Errorf("%v: %v", cause, err)
		}
	}
}

func TestGuestBehindAFirewall(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.deaf.Store(true)
	if _, err := x.ask(x.address, x.invite()); err == nil || !strings.Contains(err.Error(), "n1 receives no UDP packets") || x.added.Load() != 0 {
		t.Errorf("%v; %d were let in", err, x.added.Load())
	}
}

// Even if TLS is broken, a grant opens only with the token and on its own connection.
func TestSealedGrantNeedsTheToken(t *testing.T) {
	s := &session{"TOKEN", []byte("this connection")}
	sealed, err := s.seal(grant{Keys: key.Keys{theKey}, File: "the file"})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range [][]byte{bytes.TrimSpace(key.Keys{theKey}.Text()), []byte("the file")} {
		if bytes.Contains(sealed, text) {
			t.Errorf("the sealed grant shows %q", text)
		}
	}
	if got, err := s.open(sealed); err != nil || got.Keys[0] != theKey {
		t.Errorf("%v %+v", err, got)
	}
	for _, other := range []*session{{"TOKEM", s.channelBinding}, {s.token, []byte("another")}} {
		if _, err := other.open(sealed); err == nil {
			t.Errorf("%+v opens the grant", other)
		}
	}
}

var theKey = key.New()

// The keys are those in use when it joins, not when the token was made.
func TestWitnessGetsOnlyTheWitnessKey(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token, keys := x.invite(), key.Keys{key.New(), theKey}
	x.options.Keys.Set(keys)
	g := Guest{Name: "w1", Witness: true, Addresses: []string{"127.0.31.2"}, Version: "1", Progress: func(string, ...any) {}}
	got, err := g.Ask(t.Context(), x.address, token)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Close()
	if err := got.Wait(); err != nil || !bytes.Equal(got.Keys.Text(), keys.Witness().Text()) {
		t.Errorf("%v, %v; witness keys: %t", err, got.Keys, got.Keys.IsWitness())
	}
}

// The token is typed on a machine that is trusted less than a node.
func TestWitnessTokenMakesNoNode(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token, _, err := x.Invite(Terms{By: "alice", OnlyWitness: true})
	if err != nil {
		t.Fatal(err)
	}
	g := Guest{Progress: func(string, ...any) {}}
	s, conn, err := g.authenticate(t.Context(), x.address, token)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// A changed program does not heed the welcome.
	w, node := newJSONConn(conn, 1<<20), config.Node{Name: "n2", Addresses: []string{"127.0.31.2"}, Votes: 1}
	go sendProbe(t.Context(), "127.0.31.2", x.address, s.secret(guestProbe))
	if err := errors.Join(w.recv(new(welcome), time.Minute), w.send(candidate{"1", node}, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if err := w.recv(new(validation), time.Minute); !errors.Is(err, io.EOF) {
		t.Errorf("the host goes on: %v", err)
	}
	if _, err := x.ask(x.address, token); err == nil || !strings.Contains(err.Error(), "the token is for a witness") {
		t.Errorf("an honest guest is told: %v", err)
	}
}

func TestRefusedVersionIsNotAdded(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	token := x.invite()
	g := Guest{Name: "n2", Addresses: []string{"127.0.31.2"}, Version: "0", Progress: func(string, ...any) {}}
	_, err := g.Ask(t.Context(), x.address, token)
	if err == nil || err.Error() != "n1 reports: too old" || x.added.Load() != 0 {
		t.Fatalf("%d nodes were added, and the guest is told: %v", x.added.Load(), err)
	}
	x.joins(token)
}
