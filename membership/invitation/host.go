package invitation

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"haven/config"
	"haven/config/key"
)

// Limits for machines that connect to a host.
const (
	proofTime          = 1500 * time.Millisecond // from the first byte to the proof
	maxUnauthenticated = 4                       // unauthenticated peers at a time
	pause              = 200 * time.Millisecond  // before a slot is reused after a failed proof
	maxFromGuest       = 4 << 10                 // bytes that a guest may send after its proof
)

// joinTime is how long a guest may take from its consent until it is a node.
const joinTime = time.Minute

// Options connects a Host to its daemon.
type Options struct {
	Version string
	Node    string
	Keys    *key.Ring // a guest gets those in use when it is admitted
	Listen  config.Listen
	// Configuration returns the configuration in force.
	Configuration func() *config.Cluster
	// Admit starts or stops accepting guests. It is called with the Host locked.
	Admit func(open bool)
	// Add applies a configuration with the new node. Once that is stored, it
	// calls sendFile to send the node its file. Any error, including one from sendFile,
	// undoes the change. A guest with the name of a node replaces it, if that is dead.
	Add func(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error
	Log *slog.Logger
}

// Host is the cluster's side of an invitation. Its methods may be called from
// any goroutine.
type Host struct {
	o         Options
	slots     chan struct{}
	linkProbe atomic.Pointer[linkProbe] // of the last guest; nil: there was none

	mu     sync.Mutex
	token  string // empty: no invitation is open
	terms  Terms
	guest  chan struct{} // not nil while a guest that has proved the token is joining; closed when it has ended
	server *tls.Config
	expiry *time.Timer
	named  time.Time // when an unauthenticated peer was last logged
}

// Terms say who has issued a token, and for what.
type Terms struct {
	By string // the operator
	// OnlyWitness keeps the guest from becoming a node, and so from getting the nodes' key.
	OnlyWitness bool
}

type linkProbe struct {
	secret []byte
	heard
}

// NewHost returns a host with no open invitation.
func NewHost(o Options) *Host { return &Host{o: o, slots: make(chan struct{}, maxUnauthenticated)} }

// Invite issues a token for one guest, replacing any earlier token. It fails
// while a guest is joining.
func (h *Host) Invite(terms Terms) (token string, until time.Time, err error) {
	certificate, err := selfSignedCertificate()
	if err != nil {
		return "", until, fmt.Errorf("make a token: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.guest != nil {
		return "", until, errors.New("a machine is joining with the last token: wait until it has joined")
	}
	h.forget()
	h.token = newToken()
	h.terms = terms
	until = time.Now().Add(TokenLifetime)
	h.server = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true}
	token = h.token
	h.expiry = time.AfterFunc(TokenLifetime, func() { h.expire(token) })
	h.o.Admit(true)
	return token, until, nil
}

// expire invalidates a token. A guest that has already proved it may finish
// joining.
func (h *Host) expire(token string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.token != token: // already replaced
	case h.guest != nil:
		h.expiry.Reset(joinTime)
	default:
		h.forget()
	}
}

// forget invalidates the token. It is called with h.mu held.
func (h *Host) forget() {
	if h.token == "" {
		return
	}
	h.expiry.Stop()
	h.token = ""
	h.server = nil
	h.o.Admit(false)
}

// selfSignedCertificate returns an anonymous self-signed certificate.
func selfSignedCertificate() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

// HandleDatagram is part of membership.Guests.
func (h *Host) HandleDatagram(link int, datagram []byte) bool {
	k := h.linkProbe.Load()
	return k != nil && k.take(link, datagram, k.secret)
}

// HandleConn is part of membership.Guests.
func (h *Host) HandleConn(conn net.Conn) {
	defer conn.Close()
	select {
	case h.slots <- struct{}{}:
	default:
		return // busy; a real guest retries
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinTime+linkTestTime+4*proofTime)
	defer cancel()
	s, secure, terms, err := h.prove(conn)
	if err != nil {
		h.logRejected(conn.RemoteAddr(), err)
		time.AfterFunc(pause, func() { <-h.slots })
		return
	}
	<-h.slots
	name, err := h.receive(ctx, s, newWire(secure, maxFromGuest), terms)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.release()
	if err != nil {
		h.o.Log.Warn("a machine failed to join; the token is still valid", "node", name, "from", conn.RemoteAddr(), "error", err)
		return
	}
	h.forget()
	h.o.Log.Info("a machine has joined", "node", name, "from", conn.RemoteAddr())
}

// logRejected logs at most one unauthenticated peer a minute.
func (h *Host) logRejected(from net.Addr, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.named) > time.Minute {
		h.named = time.Now()
		h.o.Log.Warn("a machine tried to join without a valid token; further attempts are not logged for a minute", "from", from, "error", err)
	}
}

// prove starts TLS and exchanges the proofs of the token.
func (h *Host) prove(conn net.Conn) (s *session, secure *tls.Conn, terms Terms, err error) {
	conn.SetDeadline(time.Now().Add(proofTime))
	h.mu.Lock()
	token := h.token
	server := h.server
	terms = h.terms
	h.mu.Unlock()
	if token == "" {
		return nil, nil, terms, errors.New("the invitation is no longer open")
	}
	secure = tls.Server(conn, server)
	if err := secure.Handshake(); err != nil {
		return nil, nil, terms, err
	}
	s, err = bind(token, secure)
	if err == nil {
		err = h.exchange(s, secure)
	}
	return s, secure, terms, err
}

// exchange checks the guest's proof, reserves the token for it, and answers
// with the host's proof.
func (h *Host) exchange(s *session, guest io.ReadWriter) error {
	if err := s.expect(guest, guestProof); err != nil {
		return err
	}
	if !h.reserve(s.token) {
		return errors.New("another machine is joining with it")
	}
	if _, err := guest.Write(s.secret(hostProof)); err != nil {
		h.mu.Lock()
		h.release()
		h.mu.Unlock()
		return err
	}
	return nil
}

// reserve reserves the token for a guest that has proved it. A guest that has failed may be back before its
// last attempt has ended here, so it waits a moment for that.
func (h *Host) reserve(token string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if earlier := h.guest; earlier != nil {
		h.mu.Unlock()
		select {
		case <-earlier:
		case <-time.After(proofTime / 2):
		}
		h.mu.Lock()
	}
	if h.guest != nil || h.token != token {
		return false
	}
	h.guest = make(chan struct{})
	return true
}

// release ends a reservation. It is called with h.mu held.
func (h *Host) release() {
	close(h.guest)
	h.guest = nil
}

// receive checks the links to a guest and adds it to the cluster.
func (h *Host) receive(ctx context.Context, s *session, w *wire, terms Terms) (name string, err error) {
	c := h.o.Configuration()
	own, _ := c.Node(h.o.Node)
	k := &linkProbe{secret: s.secret(guestProbe)}
	h.linkProbe.Store(k)
	seen, _, _ := net.SplitHostPort(w.RemoteAddr().String())
	hello := welcome{
		Format:      format,
		Version:     h.o.Version,
		Cluster:     c.Name,
		Host:        h.o.Node,
		Port:        c.Port,
		Nodes:       c.Nodes,
		Seen:        seen,
		OnlyWitness: terms.OnlyWitness,
	}
	if err := w.send(hello, proofTime); err != nil {
		return "", err
	}
	var is candidate
	if err := w.recv(&is, proofTime); err != nil {
		return "", err
	}
	name = is.Node.Name
	if terms.OnlyWitness && !is.Node.Witness {
		return name, errors.New("it wants to be a node, and the token is for a witness")
	}

	problems := testLinks(ctx, own, h.o.Listen, is.Node, c.Port, s.secret(hostProbe), &k.heard)
	if err := w.send(validation{problems}, proofTime); err != nil {
		return name, err
	}
	var agreed consent
	err = w.recv(&agreed, linkTestTime+proofTime)
	if err != nil || !agreed.Yes || len(problems) > 0 {
		return name, errors.Join(append(texts(problems), err, errors.New("it has not agreed"))...)
	}

	// The guest has nothing more to send. Any input, or EOF, cancels the attempt.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		var more struct{}
		err := w.recv(&more, joinTime)
		cancel(fmt.Errorf("it has given up: %w", err))
	}()
	err = h.o.Add(ctx, is.Node, terms.By, func(file string) error {
		keys := h.o.Keys.Keys()
		if is.Node.Witness {
			keys = keys.Witness()
		}
		sealed, err := s.seal(grant{keys, file})
		if err != nil {
			return err
		}
		return w.send(admission{Sealed: sealed}, proofTime)
	})
	last := admission{}
	if err != nil {
		last.Error = err.Error()
	}
	_ = w.send(last, proofTime) // the guest asks its own daemon too
	return name, err
}

func texts(problems []string) (errs []error) {
	for _, p := range problems {
		errs = append(errs, errors.New(p))
	}
	return errs
}
