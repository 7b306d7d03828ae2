// Package invitation lets a machine join a running cluster, over the
// cluster's own port.
//
// An operator creates a token on a node, the host, and types it on the new
// machine, the guest. The token itself is never sent. The two connect with
// TLS 1.3 and an unverified certificate, and each proves that it knows the
// token and sees the same TLS session. A man in the middle has two different
// sessions, so both proofs fail. Recorded traffic stays unreadable even if
// the token leaks later.
//
// Both sides then check that they reach each other over UDP on every
// link. Only then does the host add the guest to the configuration and send
// it the key and the file.
package invitation

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"haven/config"
	"haven/config/key"
)

// TokenLifetime is how long a token can be used.
const TokenLifetime = time.Hour

// newToken returns 130 random bits, too many for an offline search.
func newToken() string { return rand.Text() }

// normalizeToken normalises a token that was typed by hand.
func normalizeToken(token string) string {
	return strings.ToUpper(strings.NewReplacer(" ", "", "-", "", "\n", "", "\r", "", "\t", "").Replace(token))
}

// session holds the secrets shared by the two ends of a connection that both
// have the token.
type session struct {
	token          string
	channelBinding []byte // keying material exported from this TLS connection (RFC 8446, section 7.5)
}

func newSession(token string, conn *tls.Conn) (*session, error) {
	state := conn.ConnectionState()
	bound, err := state.ExportKeyingMaterial("EXPORTER-haven-invitation", nil, sha256.Size)
	return &session{token, bound}, err
}

// secret derives a separate secret for each purpose, so a proof cannot be
// reflected.
func (s *session) secret(purpose string) []byte {
	m := hmac.New(sha256.New, []byte(s.token))
	m.Write(s.channelBinding)
	m.Write([]byte(purpose))
	return m.Sum(nil)
}

// The purposes of secrets.
const (
	guestProof = "guest"
	hostProof  = "host"
	guestProbe = "link probe of the guest"
	hostProbe  = "link probe of the host"
	grantKey   = "grant"
)

// verifyProof reads the other side's proof.
func (s *session) verifyProof(r io.Reader, purpose string) error {
	got := make([]byte, sha256.Size)
	if _, err := io.ReadFull(r, got); err != nil {
		return err
	}
	if !hmac.Equal(got, s.secret(purpose)) {
		return errors.New("another token")
	}
	return nil
}

// grant is the wire form of Grant.
type grant struct {
	Keys key.Keys `json:"keys"`
	File string   `json:"file"` // the text of the guest's haven.toml
}

func (s *session) cipher() cipher.AEAD {
	block, err := aes.NewCipher(s.secret(grantKey))
	if err != nil {
		panic("invitation: a secret is an AES-256 key: " + err.Error())
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic("invitation: AES has GCM: " + err.Error())
	}
	return aead
}

// seal encrypts a grant with the token, in addition to TLS.
func (s *session) seal(g grant) ([]byte, error) {
	b, err := json.Marshal(g)
	return s.cipher().Seal(nil, nil, b, nil), err
}

func (s *session) open(sealed []byte) (g grant, err error) {
	b, err := s.cipher().Open(nil, nil, sealed, nil)
	if err != nil {
		return g, err
	}
	err = json.Unmarshal(b, &g)
	return g, err
}

// format is raised when an older program would misunderstand the messages
// below.
const format = 1

// welcome is the host's first message after the proofs.
type welcome struct {
	Format  int           `json:"format"`
	Version string        `json:"version"`
	Cluster string        `json:"cluster"`
	Host    string        `json:"host"`
	Port    int           `json:"port"`
	Nodes   []config.Node `json:"nodes"`
	Seen    string        `json:"seen"` // the guest's address, as the host sees it

	OnlyWitness bool `json:"only_witness,omitempty"` // see Terms
}

// candidate is the guest's answer to the welcome. The guest listens at the addresses in Node.
type candidate struct {
	Version string      `json:"version"`
	Node    config.Node `json:"node"`
}

// validation lists the problems that the host found. If there are none, the
// guest may consent.
type validation struct {
	Problems []string `json:"problems"`
}

type consent struct {
	Yes bool `json:"yes"`
}

// admission carries the grant or an error. An empty one confirms the join.
type admission struct {
	Sealed []byte `json:"sealed,omitempty"` // a grant
	Error  string `json:"error,omitempty"`
}

// jsonConn speaks JSON over a connection.
type jsonConn struct {
	net.Conn
	decoder *json.Decoder
}

// newJSONConn returns a connection that reads at most limit bytes in total.
func newJSONConn(conn net.Conn, limit int64) *jsonConn {
	return &jsonConn{conn, json.NewDecoder(io.LimitReader(conn, limit))}
}

// send sends v within the time limit.
func (w *jsonConn) send(v any, limit time.Duration) error {
	w.SetWriteDeadline(time.Now().Add(limit))
	return json.NewEncoder(w).Encode(v)
}

// recv receives v within the time limit.
func (w *jsonConn) recv(v any, limit time.Duration) error {
	w.SetReadDeadline(time.Now().Add(limit))
	if err := w.decoder.Decode(v); err != nil {
		return fmt.Errorf("no response from the other side: %w", err)
	}
	return nil
}
