package invitation

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/config"
)

// pipeHost has an open invitation and no sockets, so it can run on synctest's clock.
type pipeHost struct {
	*Host
	issued string
	open   atomic.Bool
}

func newPipeHost(t *testing.T) *pipeHost {
	t.Helper()
	h := new(pipeHost)
	h.Host = NewHost(Options{Admit: h.open.Store, Log: slog.New(slog.DiscardHandler),
		Configuration: func() *config.Cluster { return new(config.Cluster) }})
	var err error
	if h.issued, _, err = h.Invite(Terms{By: "alice"}); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *pipeHost) dial() net.Conn {
	guest, host := net.Pipe()
	go h.HandleConn(host)
	return guest
}

// answers sends a proof on a new connection, and reports whether the host answers. It then
// hangs up, so the token is not used.
func (h *pipeHost) answers(proof func(*session) []byte) bool {
	defer synctest.Wait()
	conn := h.dial()
	defer conn.Close()
	secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	if secure.Handshake() != nil {
		return false
	}
	s, err := newSession(h.issued, secure)
	if err != nil {
		return false
	}
	_, _ = secure.Write(proof(s))
	n, _ := secure.Read(make([]byte, 1))
	return n > 0
}

func rightProof(s *session) []byte { return s.secret(guestProof) }

func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newPipeHost(t)
		time.Sleep(time.Hour - time.Second)
		if !h.open.Load() || !h.answers(rightProof) {
			t.Error("the token has expired within an hour")
		}
		time.Sleep(2 * time.Second)
		if h.open.Load() || h.answers(rightProof) {
			t.Error("the invitation is still open after an hour")
		}
	})
}

func TestRecordedProofIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newPipeHost(t)
		var recorded []byte
		if !h.answers(func(s *session) []byte { recorded = rightProof(s); return recorded }) {
			t.Fatal("the proof was refused on its own connection")
		}
		if h.answers(func(*session) []byte { return recorded }) {
			t.Error("the proof was accepted on another connection")
		}
		if !h.answers(rightProof) {
			t.Error("the token is no longer valid")
		}
	})
}

func TestFourUnauthenticatedPeersAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newPipeHost(t)
		var connected atomic.Int32
		for range 16 {
			connected.Add(1)
			go func() {
				_, _ = io.Copy(io.Discard, h.dial())
				connected.Add(-1)
			}()
		}
		synctest.Wait()
		if n := connected.Load(); n != 4 {
			t.Errorf("%d peers are served, want 4", n)
		}
		time.Sleep(1501 * time.Millisecond)
		if n := connected.Load(); n != 0 {
			t.Errorf("%d peers are still connected after 1.5 s", n)
		}
		time.Sleep(failureDelay)
		if !h.answers(rightProof) {
			t.Error("a guest is refused after the peers have gone")
		}
	})
}
