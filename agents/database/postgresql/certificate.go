package postgresql

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"haven/agents/database"
	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/diag"
)

// A server proves itself by the password. With SCRAM it shows that it has the account's verifier, and channel binding
// ties that proof to the TLS connection (PostgreSQL, "SASL Authentication"). The client never sends the password itself.
// So any certificate will do, and nobody verifies it.

// proofOptions returns the part of a connection string that makes a peer prove itself. noFile is the client's value for
// a file that does not exist: the client would otherwise use the certificates in its user's home, and might fail.
func (s *server) proofOptions(p database.Peer, noFile string) string {
	if s.Trust.Known(p.Node).Unsecured {
		return ""
	}
	return fmt.Sprintf(" sslmode=require channel_binding=require sslrootcert=%s sslcert=%[1]s sslkey=%[1]s", noFile)
}

// Certificates implements database.Server.
func (s *server) Certificates(ctx context.Context) (certificate.Chain, error) {
	c, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	offersTLS, err := c.queryBool(ctx, "current_setting('ssl')::boolean")
	if err == nil && !offersTLS {
		err = diag.Errorf("%w, because ssl is off", database.ErrNoProof)
	}
	return nil, err
}

// certificateFile has the certificate and the key that Haven creates for a server without TLS.
const certificateFile = "haven.pem"

// withCertificate completes the setting that turns ssl on.
func (s *server) withCertificate(l *layout, setting database.Setting) database.Setting {
	for _, name := range []string{"ssl_ca_file", "ssl_crl_file"} {
		if file := l.settings[name].Value; file != "" && !exists(datadir.AbsPath(l.data, file)) { // with ssl, the server would not start
			return database.Setting{
				Name: "ssl", Reason: setting.Reason, Fix: name + " names a missing file: correct that, and run haven database prepare",
			}
		}
	}
	file := l.configPath(certificateFile)
	value := file
	if filepath.Dir(file) == l.data { // a copy takes both files along, perhaps to another directory
		value = certificateFile
	}
	names := []string{"ssl_cert_file", "ssl_key_file"}
	if slices.ContainsFunc(names, func(name string) bool { return l.settings[name].File == l.autoFile() }) {
		setting.File = l.autoFile()
	}
	setting.Line = pgconf.FormatLine(names[0], value) + "\n" + pgconf.FormatLine(names[1], value) + "\n" + setting.Line
	setting.CreateCertificate = func() error {
		text, err := certificate.New(s.Node, nil)
		if err != nil {
			return err
		}
		return l.owner.Write(file, string(text))
	}
	return setting
}
