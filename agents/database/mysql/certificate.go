package mysql

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"os/user"
	"path/filepath"
	"strconv"

	driver "github.com/go-sql-driver/mysql"

	"haven/agents/database"
	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// A server proves itself by the certificate that its daemon has introduced. Haven's own sessions compare that very
// certificate. A replica or a clone can only be given a file of certificates to trust, so it gets the primary's chain.

// Certificates implements database.Server. Only the handshake shows which certificate a server has loaded.
func (s *server) Certificates(ctx context.Context) (certificate.Chain, error) {
	o, err := s.readOptions()
	if err != nil {
		return nil, err
	}
	var chain certificate.Chain
	as := o.login
	as.inspect = func(presented certificate.Chain) error {
		chain = presented
		return nil
	}
	c, err := s.connectAs(ctx, o, as)
	if err != nil {
		return nil, err
	}
	defer c.close()
	files, err := c.row(ctx, "select @@ssl_cert own, @@ssl_ca issuers")
	if err != nil {
		return nil, err
	}
	// Without a file, MariaDB 11.4 and later make a new certificate at each start, which names no address.
	if len(chain) == 0 || files["own"] == "" {
		return nil, diag.Errorf("%w, because it is running without a certificate", database.ErrNoProof)
	}
	if files["issuers"] != "" {
		issuers, _ := datadir.ReadFile(o.inDataDir(files["issuers"])) // the chain may be complete without the file
		chain = append(chain, certificate.Parse(issuers)...)
	}
	chain, err = chain.Verify()
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return nil, diag.Errorf("%w, because its certificate has expired or is not valid yet", database.ErrNoProof)
	}
	if err != nil {
		return nil, diag.Errorf("%w, because its certificate cannot be verified with the issuers in ssl_ca: %w", database.ErrNoProof, err)
	}
	return chain, nil
}

// tlsConfig returns a configuration that leaves the verification of the server to inspect.
func tlsConfig(inspect func(certificate.Chain) error) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		var presented certificate.Chain
		for _, c := range state.PeerCertificates {
			presented = append(presented, c.Raw)
		}
		return inspect(presented)
	}}
}

var (
	errNotIntroduced    = diag.New("its daemon has not reported a TLS certificate; run haven database prepare on that node")
	errWrongCertificate = diag.New("the server at that address lacks the node's TLS certificate, so it gets no password")
)

// connectRemote logs in to the server of a node, once that server has proved itself.
func (s *server) connectRemote(ctx context.Context, node string, at netip.AddrPort) (*session, error) {
	c, err := s.connectIntroduced(ctx, s.Trust.Known(node), at)
	if !errors.Is(err, errNotIntroduced) && !errors.Is(err, errWrongCertificate) && !errors.Is(err, driver.ErrNoTLS) {
		return c, err
	}
	s.Trust.Renew(ctx, node)
	return s.connectIntroduced(ctx, s.Trust.Known(node), at)
}

func (s *server) connectIntroduced(ctx context.Context, peer database.Introduction, at netip.AddrPort) (*session, error) {
	as := login{user: sharedAccount, password: s.password()}
	if peer.Unsecured {
		return as.open(ctx, "tcp", at.String())
	}
	if len(peer.Certificates) == 0 {
		return nil, errNotIntroduced
	}
	as.inspect = func(presented certificate.Chain) error {
		if !bytes.Equal(presented[0], peer.Certificates[0]) {
			return errWrongCertificate
		}
		return nil
	}
	c, err := as.open(ctx, "tcp", at.String())
	if err != nil {
		return nil, err
	}
	c.trusted = peer.Certificates
	return c, nil
}

// trustedChain returns the certificates that a replica of a node has to trust, or nil if that node is unsecured.
func (s *server) trustedChain(node string) certificate.Chain {
	if peer := s.Trust.Known(node); !peer.Unsecured {
		return peer.Certificates
	}
	return nil
}

// saveTrusted writes the primary's chain where the server can read it. It returns the path, or "" for an unsecured
// primary.
func (s *server) saveTrusted(from source) (string, error) {
	o, err := s.readOptions()
	if err != nil || from.chain == nil {
		return "", err
	}
	file := s.besideOptions(o, "-primary.pem")
	if old, _ := datadir.ReadFile(file); bytes.Equal(old, from.chain.PEM()) {
		return file, nil
	}
	if err := nodefile.Volatile(file).WithMode(0o644).Write(from.chain.PEM()); err != nil {
		return "", diag.Errorf("cannot save the certificate of the primary: %w", err)
	}
	return file, nil
}

// besideOptions returns the path of one of Haven's files. A copy does not empty that directory, and the security policies
// of the distributions let the server read it.
func (s *server) besideOptions(o *options, suffix string) string {
	return filepath.Join(datadir.RealPath(filepath.Dir(o.lastFile)), "haven-"+s.Unit+suffix)
}

// hasOwnCertificate reports whether the server's certificate is one that Haven has created.
func (s *server) hasOwnCertificate(o *options) bool {
	return filepath.Base(o.get("ssl_cert")) == filepath.Base(s.besideOptions(o, ".pem"))
}

// certificateRule returns the requirement that the server has a certificate. MySQL normally generates one by itself.
func (s *server) certificateRule(o *options) rule {
	generates := !o.maria && (o.hasValue("auto_generate_certs", "", "ON", "ON") || exists(o.inDataDir("server-cert.pem")))
	file := s.besideOptions(o, ".pem")
	return rule{
		satisfied:         o.get("ssl_cert") != "" || generates,
		line:              fmt.Sprintf("ssl_cert = %q\nssl_key = %[1]q", file),
		reason:            "the server has no TLS certificate, so the replication can be neither encrypted nor authenticated",
		createCertificate: func() error { return s.createCertificate(o, file) },
	}
}

func (s *server) createCertificate(o *options, file string) error {
	text, err := certificate.New(s.Node, s.self().Addresses)
	if err != nil {
		return err
	}
	owner, err := user.Lookup(o.owner())
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(owner.Uid)
	gid, _ := strconv.Atoi(owner.Gid)
	return nodefile.Durable(file).WithOwner(uid, gid).WithDir(0o755).Write(text)
}

// ensureCertificate replaces Haven's certificate if it is missing, or lacks one of this node's addresses.
func (s *server) ensureCertificate(o *options) error {
	if !s.hasOwnCertificate(o) {
		return nil
	}
	file := s.besideOptions(o, ".pem") // the server's user may be able to change the option, but must not choose root's path
	if text, _ := datadir.ReadFile(file); certificate.Parse(text).Names(s.self().Addresses...) {
		return nil
	}
	if err := s.createCertificate(o, file); err != nil {
		return diag.Errorf("cannot create a TLS certificate for the server: %w", err)
	}
	return nil
}

// renewCertificate gives a running MariaDB server a certificate for this node's new addresses.
func (s *server) renewCertificate(ctx context.Context, c *session) error {
	o, err := s.readOptions()
	if err != nil || !c.maria || !s.hasOwnCertificate(o) {
		return err
	}
	if err := s.ensureCertificate(o); err != nil {
		return err
	}
	if loaded := s.Trust.Known(s.Node).Certificates; loaded == nil || loaded.Names(s.self().Addresses...) {
		return nil
	}
	if err := c.run(ctx, "flush local ssl"); err != nil {
		return err
	}
	s.Trust.Renew(ctx, s.Node)
	return nil
}

// configuredChain returns the certificates in the file ssl_cert, or nil if there is no such file.
func (o *options) configuredChain() certificate.Chain {
	if o.get("ssl_cert") == "" {
		return nil
	}
	text, _ := datadir.ReadFile(o.inDataDir(o.get("ssl_cert"))) // the server itself complains about that file
	return certificate.Parse(text)
}

// checkCertificateNames reports an administrator's certificate that lacks this node's addresses. A MariaDB replica insists
// on TLS only if it also compares the address with the certificate.
func (s *server) checkCertificateNames(o *options, chain certificate.Chain) []database.Setting {
	if !o.maria || chain == nil || s.hasOwnCertificate(o) || chain.Names(s.self().Addresses...) {
		return nil
	}
	return []database.Setting{{
		Name:   "ssl_cert",
		Reason: "the certificate in ssl_cert does not name this node's IP addresses, so a replica would accept an impostor that offers no TLS",
		Fix:    "add the addresses to its subjectAltName, and run FLUSH LOCAL SSL; or remove ssl_cert and ssl_key to get Haven's certificate",
		Code:   replication.Advisory,
	}}
}
