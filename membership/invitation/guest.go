package invitation

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"haven/config"
	"haven/config/key"
	"haven/internal/process"
)

// Guest is a machine that wants to be a node.
type Guest struct {
	Name      string   // as in uname -n
	Addresses []string // one for each link; empty selects the addresses from which the guest reaches the host
	Witness   bool
	// Ports lists the ports that the guest may use. The guest takes the first free port. If the list is empty, the
	// guest uses the cluster's port.
	Ports    []int
	Listen   config.Listen // the --listen setting of the guest's daemon
	Version  string
	Progress func(format string, a ...any) // prints progress for the operator
}

// Grant holds the keys and the configuration from the host. Neither has been written to disk.
type Grant struct {
	Cluster string
	Host    string
	Keys    key.Keys
	File    string // the text of haven.toml
	// Replaces means that the cluster had a node with the guest's name, whose place the guest takes.
	Replaces bool
	conn     *jsonConn
}

// Problems lists the reasons why a machine cannot join, as sentences.
type Problems []string

// Error lists the problems, one per line.
func (p Problems) Error() string { return strings.Join(p, "\n") }

// ErrRefused is returned if the host rejected the token or did not issue it.
var ErrRefused = errors.New("the token was not accepted")

// Ask requests the keys and the configuration from a host. The port in
// address defaults to config.DefaultPort. Neither side writes anything until
// they reach each other on every link. After that the host expects the guest,
// which calls Grant.Wait until it is a node.
func (g *Guest) Ask(ctx context.Context, address, token string) (*Grant, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(address, strconv.Itoa(config.DefaultPort))
	}
	s, conn, err := g.authenticate(ctx, address, normalizeToken(token))
	if err != nil {
		return nil, err
	}
	w := newJSONConn(conn, 4*config.MaxFileSize)
	context.AfterFunc(ctx, func() { w.Close() })
	granted, err := g.requestGrant(ctx, s, w)
	if err != nil {
		w.Close()
		return nil, err
	}
	return granted, nil
}

// authenticate opens a connection on which both sides have proved the token. It
// retries while the host is busy.
func (g *Guest) authenticate(ctx context.Context, address, token string) (*session, *tls.Conn, error) {
	var last error
	for range 5 {
		s, conn, err := authenticateOnce(ctx, address, token)
		var network *net.OpError
		switch {
		case err == nil:
			return s, conn, nil
		case errors.As(err, &network) && network.Op == "dial":
			return nil, nil, explainDialError(address, err)
		}
		last = err
		if errors.Is(err, ErrRefused) {
			break
		}
		if process.Pause(ctx, 2*failureDelay) != nil {
			return nil, nil, ctx.Err()
		}
	}
	if errors.Is(last, io.EOF) || errors.Is(last, syscall.ECONNRESET) { // the usual way in which a host refuses
		last = ErrRefused
	} else if !errors.Is(last, ErrRefused) {
		last = fmt.Errorf("%w (%w)", ErrRefused, last)
	}
	return nil, nil, fmt.Errorf(
		"%s: %w: it is mistyped, already used, older than an hour, or from another node; run haven invite there to create a new one", address, last)
}

// explainDialError explains an error of Dial.
func explainDialError(address string, err error) error {
	var lookup *net.DNSError
	advice := "if a firewall is blocking it, allow TCP to this port on that node until this machine has joined"
	switch {
	case errors.As(err, &lookup):
		return fmt.Errorf("cannot resolve %s: use the address printed by haven init or haven invite (%w)", lookup.Name, err)
	case errors.Is(err, syscall.ECONNREFUSED):
		advice = "use a node's own address, not a virtual IP, and check that havend is running there; " + advice
	}
	return fmt.Errorf("%s cannot be reached over TCP: %w; %s", address, err, advice)
}

func authenticateOnce(ctx context.Context, address, token string) (*session, *tls.Conn, error) {
	dialer := net.Dialer{Timeout: 2 * proofTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, nil, err
	}
	conn.SetDeadline(time.Now().Add(proofTimeout))
	// The certificate is not verified. The proofs authenticate, and are bound to
	// this TLS session.
	secure := tls.Client(conn, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true})
	s, err := exchangeProofs(ctx, secure, token)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return s, secure, nil
}

// exchangeProofs runs the TLS handshake, sends the guest's proof and verifies the host's.
func exchangeProofs(ctx context.Context, conn *tls.Conn, token string) (*session, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	s, err := newSession(token, conn)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(s.secret(guestProof)); err != nil {
		return nil, err
	}
	if err := s.verifyProof(conn, hostProof); err != nil {
		return nil, fmt.Errorf("%w (%w)", ErrRefused, err)
	}
	return s, nil
}

// requestGrant describes the guest to the host, checks the links, and receives
// the grant.
func (g *Guest) requestGrant(ctx context.Context, s *session, w *jsonConn) (*Grant, error) {
	var hello welcome
	if err := w.recv(&hello, 2*proofTimeout); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(hello.Nodes, func(n config.Node) bool { return n.Name == hello.Host })
	if hello.Format != format || i < 0 {
		return nil, fmt.Errorf("%s runs Haven %s, but this machine has %s: install the same version", hello.Host, hello.Version, g.Version)
	}
	if hello.OnlyWitness && !g.Witness {
		return nil, fmt.Errorf("the token is for a witness: join with --witness, or create a node token with haven invite on %s", hello.Host)
	}

	host := hello.Nodes[i]
	own, problems := g.nodeConfig(&hello, host)
	if len(problems) > 0 {
		return nil, problems
	}
	g.detectNAT(&own, hello.Seen)
	g.Progress("joining as %s (%s) through %s, a node of cluster %s", own.Name, strings.Join(own.Addresses, ", "), hello.Host, hello.Cluster)

	var from heard
	end, err := g.listenAtFreePort(&own, hello.Port, s.secret(hostProbe), &from)
	if err != nil {
		return nil, err
	}
	defer end()
	if err := w.send(candidate{g.Version, own}, proofTimeout); err != nil {
		return nil, err
	}
	problems = testLinks(ctx, own, g.Listen, host, hello.Port, s.secret(guestProbe), &from)
	var validated validation
	if err := w.recv(&validated, linkTestDuration+proofTimeout); err != nil {
		return nil, err
	}
	problems = append(problems, validated.Problems...)
	if len(problems) > 0 {
		return nil, append(problems,
			fmt.Sprintf("allow UDP %s between the two nodes in both directions, in their own firewalls and in any firewall between them",
				describePorts(own, host, hello.Port)))
	}
	g.Progress("%s", describeLinks(own, host, hello.Port))
	end() // the daemon needs the port

	if err := w.send(consent{true}, proofTimeout); err != nil {
		return nil, err
	}
	var admitted admission
	if err := w.recv(&admitted, joinTimeout); err != nil {
		return nil, err
	}
	if admitted.Error != "" {
		return nil, fmt.Errorf("%s reports: %s", hello.Host, admitted.Error)
	}
	got, err := s.open(admitted.Sealed)
	if err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", hello.Host, err)
	}
	replaces := slices.ContainsFunc(hello.Nodes, func(n config.Node) bool { return n.Name == own.Name })
	return &Grant{Cluster: hello.Cluster, Host: hello.Host, Keys: got.Keys, File: got.File, Replaces: replaces, conn: w}, nil
}

// nodeConfig returns the guest's entry for [nodes].
func (g *Guest) nodeConfig(hello *welcome, host config.Node) (config.Node, Problems) {
	n := config.Node{Name: g.Name, Addresses: g.Addresses, Witness: g.Witness, Votes: 1}
	var problems Problems
	if len(n.Addresses) > 0 {
		return n, problems
	}
	for link, to := range host.Addresses {
		address, err := SourceAddress(to)
		switch {
		case err == nil && !slices.Contains(n.Addresses, address):
			n.Addresses = append(n.Addresses, address)
		case g.Witness && link > 0: // a witness need not be on every link
			return n, problems
		default:
			problems = append(problems, fmt.Sprintf("this machine has no address in the subnet of %s, which is link %d of the cluster: "+
				"assign one, or pass --address once for each link", to, link))
		}
	}
	return n, problems
}

// SourceAddress returns the address that this machine uses to reach another one.
// Nothing is sent.
func SourceAddress(address string) (string, error) {
	conn, err := net.Dial("udp", net.JoinHostPort(address, "9"))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	own, err := netip.ParseAddrPort(conn.LocalAddr().String())
	return own.Addr().Unmap().String(), err
}

// Wait blocks until the host confirms that the guest is a node, or reports an
// error.
func (g *Grant) Wait() error {
	var last admission
	if err := g.conn.recv(&last, joinTimeout); err != nil {
		return err
	}
	if last.Error != "" {
		return fmt.Errorf("%s reports: %s", g.Host, last.Error)
	}
	return nil
}

// Close closes the connection. Unless Wait has returned nil, this cancels the
// join: the host removes the guest from the configuration.
func (g *Grant) Close() { g.conn.Close() }
