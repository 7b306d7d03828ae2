package certificate

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/netip"
	"reflect"
	"testing"
	"time"
)

func TestNewCertificateVerifiesItself(t *testing.T) {
	v4, v6 := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	text, err := New("n1", []netip.Addr{v4, v6})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tls.X509KeyPair(text, text); err != nil {
		t.Error(err)
	}
	chain := Parse(text)
	if !chain.Names(v4, v6) || chain.Names(v4, v4.Next()) {
		t.Error("the certificate names the wrong addresses")
	}
	if complete, err := chain.Verify(); err != nil || len(complete) != 1 {
		t.Errorf("%d certificates, error %v", len(complete), err)
	}
}

func TestVerifyNeedsAllIssuers(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	issue := func(name, issuer string, lifetime time.Duration) []byte {
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(lifetime), BasicConstraintsValid: true, IsCA: true,
		}
		der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, public, key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	root, middle, own := issue("root", "root", time.Hour), issue("middle", "root", time.Hour), issue("n1", "middle", time.Hour)
	for name, c := range map[string]struct{ given, want Chain }{
		"among other certificates": {Chain{own, issue("other", "other", time.Hour), root, middle}, Chain{own, middle, root}},
		"without the root":         {Chain{own, middle}, nil},
		"expired":                  {Chain{issue("n1", "root", -time.Hour), root}, nil},
	} {
		if got, err := c.given.Verify(); !reflect.DeepEqual(got, c.want) || (err == nil) != (c.want != nil) {
			t.Errorf("%s: %d certificates, error %v", name, len(got), err)
		}
	}
}
