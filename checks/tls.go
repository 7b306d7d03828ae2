package checks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"haven/internal/diag"
	"haven/internal/safefile"
	"haven/internal/usertext"
)

// tlsConfig returns a check's TLS settings. name is the server name, unless
// the check sets ServerName. Without verify, any certificate and old protocol
// versions are accepted: the check only tests whether the server works.
func tlsConfig(t Target, name string) (*tls.Config, error) {
	c := &tls.Config{ServerName: name, InsecureSkipVerify: !t.Check.Verify}
	if t.Check.ServerName != "" {
		c.ServerName = t.Check.ServerName
	}
	if !t.Check.Verify {
		c.MinVersion = tls.VersionTLS10
		return c, nil
	}
	if c.ServerName == "" {
		c.ServerName = t.Server.Addr().String()
	}
	if t.Check.CA != "" {
		pem, err := safefile.Read(t.Check.CA, maxCAFileBytes)
		if err != nil {
			return nil, diag.Errorf("cannot read the CA certificates (ca): %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(usertext.Decode(pem)) {
			return nil, diag.Errorf("there is no certificate in %s (ca)", t.Check.CA)
		}
	}
	return c, nil
}

// maxCAFileBytes is the size in bytes of the largest file of certificates. Debian's whole bundle has 0.2 MiB.
const maxCAFileBytes = 8 << 20

// startTLS runs the TLS handshake on a connection from dial, directly or after STARTTLS. The result shares conn's read
// limit, and closing the result closes conn.
func startTLS(ctx context.Context, conn net.Conn, c *tls.Config) (net.Conn, error) {
	secured := tls.Client(conn, c)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, diag.Errorf("TLS: %w", err)
	}
	return secured, nil
}

// dialTLS is dial and startTLS.
func dialTLS(ctx context.Context, t Target, c *tls.Config) (net.Conn, error) {
	conn, err := dial(ctx, t)
	if err != nil {
		return nil, err
	}
	secured, err := startTLS(ctx, conn, c)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
