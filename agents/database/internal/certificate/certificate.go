// Package certificate creates the TLS certificates of database servers, and finds the chain that verifies one.
package certificate

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/netip"
	"slices"
	"time"
)

const blockType = "CERTIFICATE"

// New returns a PEM file with a self-signed certificate for a node's addresses, followed by its private key. The
// certificate is valid at any time, so that neither its age nor a wrong clock can stop the replication.
func New(node string, addresses []netip.Addr) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{"Haven"}, CommonName: node},
		NotBefore:             time.Unix(0, 0),
		NotAfter:              time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280, 4.1.2.5
		BasicConstraintsValid: true,
		IsCA:                  true, // wolfSSL trusts nothing else
	}
	for _, a := range addresses {
		template.IPAddresses = append(template.IPAddresses, a.AsSlice())
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(Chain{signed}.PEM(), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), nil
}

// Chain is a list of certificates in DER. The first is the server's own.
type Chain [][]byte

// Parse returns the certificates in a PEM file.
func Parse(text []byte) (chain Chain) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == blockType {
			chain = append(chain, block.Bytes)
		}
	}
	return chain
}

// PEM returns the chain as a PEM file.
func (c Chain) PEM() (text []byte) {
	for _, der := range c {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der})...)
	}
	return text
}

// Names reports whether the server's certificate was issued for all these addresses.
func (c Chain) Names(addresses ...netip.Addr) bool {
	if len(c) == 0 {
		return false
	}
	own, err := x509.ParseCertificate(c[0])
	return err == nil && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return own.VerifyHostname(a.String()) != nil })
}

// Verify returns the chain from the server's certificate to a self-signed one, which a client must trust. The issuers
// are taken from the rest of c, which must not be empty, or else from the system. Verify fails if an issuer is missing,
// or a certificate has expired.
func (c Chain) Verify() (complete Chain, err error) {
	own, err := x509.ParseCertificate(c[0])
	if err != nil {
		return nil, err
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, der := range c {
		switch candidate, err := x509.ParseCertificate(der); {
		case err != nil: // a bundle may have unrelated certificates
		case bytes.Equal(candidate.RawIssuer, candidate.RawSubject):
			options.Roots.AddCert(candidate)
		default:
			options.Intermediates.AddCert(candidate)
		}
	}
	found, err := own.Verify(options)
	if err != nil {
		options.Roots = nil
		found, _ = own.Verify(options) // the first error is the more specific one
	}
	if len(found) == 0 {
		return nil, err
	}
	for _, link := range found[0] {
		complete = append(complete, link.Raw)
	}
	return complete, nil
}
