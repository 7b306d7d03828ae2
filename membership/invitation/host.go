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
	proofTimeout       = 1500 * time.Millisecond // from the first byte to the proof
	maxUnauthenticated = 4                       // unauthenticated peers at a time
	failureDelay       = 200 * time.Millisecond  // before a slot is reused after a failed proof
	guestReadLimit     = 4 << 10                 // bytes that a guest may send after its proof
)

// joinTimeout is how long a guest may take from its consent until it is a node.
const joinTimeout = time.Minute

// Options connects a Host to its daemon.
type Options struct {
	Version string
	Node    string
	Keys    *key.Ring // a guest gets the keys in use when it is admitted
	Listen  config.Listen
	// Configuration returns the active configuration.
	Configuration func() *config.Cluster
	// Admit starts or stops accepting guests. It is called with the Host locked.
	Admit func(open bool)
	// CheckVersion returns an error if a guest with that version of Haven cannot be a member.
	CheckVersion func(version string) error
	// Add applies a configuration with the new node. Once the configuration is stored, Add calls sendFile to send the
	// node its file. Any error, including one from sendFile, undoes the change. A guest with the name of a dead node
	// replaces that node.
	Add func(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error
	Log *slog.Logger
}

// Host is the cluster's side of an invitation. Its methods may be called from
// any goroutine.
type Host struct {
	options   Options
	slots     chan struct{}
	linkProbe atomic.Pointer[linkProbe] // the last guest's link probe; nil before the first guest

	mu         sync.Mutex
	token      string // empty: no invitation is open
	terms      Terms
	joining    chan struct{} // not nil while a guest that has proved the token is joining; closed when the attempt ends
	server     *tls.Config
	expiry     *time.Timer
	lastLogged time.Time // when an unauthenticated peer was last logged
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
func NewHost(o Options) *Host {
	return &Host{options: o, slots: make(chan struct{}, maxUnauthenticated)}
}

// Invite issues a token for one guest, replacing any earlier token. It fails
// while a guest is joining.
func (h *Host) Invite(terms Terms) (token string, until time.Time, err error) {
	certificate, err := selfSignedCertificate()
	if err != nil {
		return "", until, fmt.Errorf("create a token: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.joining != nil {
		return "", until, errors.New("a machine is joining with the previous token: wait until it has finished")
	}
	h.revokeToken()
	h.token = newToken()
	h.terms = terms
	until = time.Now().Add(TokenLifetime)
	h.server = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true}
	token = h.token
	h.expiry = time.AfterFunc(TokenLifetime, func() { h.expire(token) })
	h.options.Admit(true)
	return token, until, nil
}

// expire invalidates a token. A guest that has already proved the token may finish joining.
func (h *Host) expire(token string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.token != token: // already replaced
	case h.joining != nil:
		h.expiry.Reset(joinTimeout)
	default:
		h.revokeToken()
	}
}

// revokeToken invalidates the token. It is called with h.mu held.
func (h *Host) revokeToken() {
	if h.token == "" {
		return
	}
	h.expiry.Stop()
	h.token = ""
	h.server = nil
	h.options.Admit(false)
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
	probe := h.linkProbe.Load()
	return probe != nil && probe.record(link, datagram, probe.secret)
}

// HandleConn is part of membership.Guests.
func (h *Host) HandleConn(conn net.Conn) {
	defer conn.Close()
	select {
	case h.slots <- struct{}{}:
	default:
		return // busy; a real guest retries
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout+linkTestDuration+4*proofTimeout)
	defer cancel()
	s, secure, terms, err := h.authenticate(conn)
	if err != nil {
		h.logRejected(conn.RemoteAddr(), err)
		time.AfterFunc(failureDelay, func() { <-h.slots })
		return
	}
	<-h.slots
	name, err := h.admitGuest(ctx, s, newJSONConn(secure, guestReadLimit), terms)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.release()
	if err != nil {
		h.options.Log.Warn("a machine failed to join; the token is still valid", "node", name, "from", conn.RemoteAddr(), "error", err)
		return
	}
	h.revokeToken()
	h.options.Log.Info("a machine has joined", "node", name, "from", conn.RemoteAddr())
}

// logRejected logs at most one unauthenticated peer a minute.
func (h *Host) logRejected(from net.Addr, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.lastLogged) > time.Minute {
		h.lastLogged = time.Now()
		h.options.Log.Warn("a machine tried to join without a valid token; further attempts are not logged for a minute", "from", from, "error", err)
	}
}

// authenticate starts TLS and exchanges the proofs of the token.
func (h *Host) authenticate(conn net.Conn) (s *session, secure *tls.Conn, terms Terms, err error) {
	conn.SetDeadline(time.Now().Add(proofTimeout))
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
	s, err = newSession(token, secure)
	if err == nil {
		err = h.exchangeProofs(s, secure)
	}
	return s, secure, terms, err
}

// exchangeProofs checks the guest's proof, reserves the token for that guest, and answers with the host's proof.
func (h *Host) exchangeProofs(s *session, guest io.ReadWriter) error {
	if err := s.verifyProof(guest, guestProof); err != nil {
		return err
	}
	if !h.reserve(s.token) {
		return errors.New("another machine is joining with this token")
	}
	if _, err := guest.Write(s.secret(hostProof)); err != nil {
		h.mu.Lock()
		h.release()
		h.mu.Unlock()
		return err
	}
	return nil
}

// reserve reserves the token for a guest that has proved it. A guest that has failed may return before the host has
// ended the previous attempt, so reserve waits a moment for that attempt to end.
func (h *Host) reserve(token string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if earlier := h.joining; earlier != nil {
		h.mu.Unlock()
		select {
		case <-earlier:
		case <-time.After(proofTimeout / 2):
		}
		h.mu.Lock()
	}
	if h.joining != nil || h.token != token {
		return false
	}
	h.joining = make(chan struct{})
	return true
}

// release ends a reservation. It is called with h.mu held.
func (h *Host) release() {
	close(h.joining)
	h.joining = nil
}

// admitGuest checks the links to a guest and adds it to the cluster.
func (h *Host) admitGuest(ctx context.Context, s *session, w *jsonConn, terms Terms) (name string, err error) {
	c := h.options.Configuration()
	own, _ := c.Node(h.options.Node)
	probe := &linkProbe{secret: s.secret(guestProbe)}
	h.linkProbe.Store(probe)
	seen, _, _ := net.SplitHostPort(w.RemoteAddr().String())
	hello := welcome{
		Format:      format,
		Version:     h.options.Version,
		Cluster:     c.Name,
		Host:        h.options.Node,
		Port:        c.Port,
		Nodes:       c.Nodes,
		Seen:        seen,
		OnlyWitness: terms.OnlyWitness,
	}
	if err := w.send(hello, proofTimeout); err != nil {
		return "", err
	}
	var guest candidate
	if err := w.recv(&guest, proofTimeout); err != nil {
		return "", err
	}
	name = guest.Node.Name
	if terms.OnlyWitness && !guest.Node.Witness {
		return name, errors.New("the machine tried to join as a node, but the token is for a witness")
	}

	problems := testLinks(ctx, own, h.options.Listen, guest.Node, c.Port, s.secret(hostProbe), &probe.heard)
	if err := w.send(validation{problems}, proofTimeout); err != nil {
		return name, err
	}
	var agreed consent
	err = w.recv(&agreed, linkTestDuration+proofTimeout)
	if err != nil || !agreed.Yes || len(problems) > 0 {
		return name, errors.Join(append(toErrors(problems), err, errors.New("the joining machine did not confirm"))...)
	}

	// This comes after the consent, because a guest takes every earlier problem for that of a firewall.
	if err := h.options.CheckVersion(guest.Version); err != nil {
		return name, errors.Join(err, w.send(admission{Error: err.Error()}, proofTimeout))
	}

	// The guest has nothing more to send. Any input, or EOF, cancels the attempt.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		var more struct{}
		err := w.recv(&more, joinTimeout)
		cancel(fmt.Errorf("the joining machine aborted: %w", err))
	}()
	err = h.options.Add(ctx, guest.Node, terms.By, func(file string) error {
		keys := h.options.Keys.Keys()
		if guest.Node.Witness {
			keys = keys.Witness()
		}
		sealed, err := s.seal(grant{keys, file})
		if err != nil {
			return err
		}
		return w.send(admission{Sealed: sealed}, proofTimeout)
	})
	last := admission{}
	if err != nil {
		last.Error = err.Error()
	}
	_ = w.send(last, proofTimeout) // the guest asks its own daemon too
	return name, err
}

func toErrors(problems []string) (errs []error) {
	for _, p := range problems {
		errs = append(errs, errors.New(p))
	}
	return errs
}
