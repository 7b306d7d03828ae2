package servicefiles

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"testing"
	"time"
)

// usingPair is a pair whose directory etc is used by a service, and not listed.
func usingPair(t *testing.T) *pair {
	p := newPair(t)
	p.set = Set{Services: []Service{{}}, Nodes: []string{"n1", "n2"}}.With(Selection{NodeWords: []string{"n1", "n2", "10.0.0.1", "10.0.0.2"}}, "n1")
	p.set.used.Compared = []string{p.dir + "/etc"} // With would refuse a temporary directory
	configurationDir = p.dir + "/etc"
	t.Cleanup(func() { configurationDir = "/etc" })
	return p
}

func TestNamesAndAddressesOfNodesStay(t *testing.T) {
	p := usingPair(t)
	p.create("etc/a=name n1.example.net\nlisten 10.0.0.1:80\nserver_id = 1\ndb 10.0.0.10\nallow n1\nallow n2\n", "etc/rndc.key=1", "etc/n1.conf=")
	p.handOver()
	const want = "name n2.example.net\nlisten 10.0.0.2:80\nserver_id = 2\ndb 10.0.0.10\nallow n1\nallow n2\n"
	p.create("etc/a="+want, "etc/rndc.key=2", "etc/n2.conf=")
	if got := p.differences(); got != "" {
		t.Error(got)
	}
	p.create("etc/a=name n2.example.net\nlisten 10.0.0.2:80\nserver_id = 2\ndb 10.0.0.20\nallow n2\n")
	plan, err := p.plan()
	must(t, err)
	must(t, plan.Apply())
	if got, _ := os.ReadFile("etc/a"); string(got) != want {
		t.Errorf("got %q", got)
	}
}

// issue makes a certificate for these hosts, and its key.
func (p *pair) issue(name string, hosts ...string) {
	public, private, err := ed25519.GenerateKey(nil)
	must(p.T, err)
	template := &x509.Certificate{DNSNames: hosts}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(p.T, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(p.T, err)
	write(p.T, name+".crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(p.T, name+".key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
}

func TestOnlyCertificatesOfNodesMayDiffer(t *testing.T) {
	p := usingPair(t)
	install := func(node string) {
		p.set.self = node
		p.issue("etc/host", node+".example.net")
		p.issue("etc/shop", "shop.example.net", "n1", "n2")
	}
	install("n1")
	p.handOver()
	install("n2")
	if got := p.differences(); got != "etc/shop.crt[content] etc/shop.key[content]" {
		t.Error(got)
	}
}

func TestCopyDoesNotPassOnAnIdentitySilently(t *testing.T) {
	p := usingPair(t)
	p.issue("etc/host", "n1")
	p.create("etc/a=listen 10.0.0.1:8080\n")
	p.handOver()
	p.create("etc/a=listen 10.0.0.2:80\n")
	plan, err := p.plan()
	must(t, err)
	if len(plan.Differences) != 1 || len(plan.ToReview) != 1 || len(plan.Remaining) != 2 {
		t.Errorf("would copy %v, and leave %v and %v", plan.Differences, plan.ToReview, plan.Remaining)
	}
}

func TestCopyOfTheDestinationEqualsALink(t *testing.T) {
	p := usingPair(t)
	p.create("etc/archive/2=new", "etc/live->archive/2")
	p.handOver()
	for content, want := range map[string]string{"new": "", "old": "etc/archive[type] etc/archive/2[type] etc/live[type]"} {
		p.create("etc/live=" + content)
		if got := p.differences(); got != want {
			t.Errorf("%s: got %q", content, got)
		}
	}
}

func TestDerivedFileMustBeRebuilt(t *testing.T) {
	p := usingPair(t)
	p.create("etc/virtual=new", "etc/virtual.db=1")
	p.handOver()
	p.create("etc/virtual=old", "etc/virtual.db=2")
	for _, name := range []string{"etc/virtual", "etc/virtual.db"} {
		must(t, os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)))
	}
	plan, err := p.plan()
	must(t, err)
	must(t, plan.Apply())
	if len(plan.Differences) != 1 || len(plan.Remaining) != 1 || p.differences() != "etc/virtual.db[age]" {
		t.Errorf("copied %v, and left %v and %s", plan.Differences, plan.Remaining, p.differences())
	}
	p.create("etc/virtual.db=3")
	if got := p.differences(); got != "" {
		t.Error(got)
	}
}

func TestUnlistedFileOutsideEtcIsNeverCopied(t *testing.T) {
	p := usingPair(t)
	configurationDir = "/etc"
	p.create("etc/page=new", "etc/style=")
	p.handOver()
	p.create("etc/page=old")
	plan, err := p.plan()
	must(t, err)
	if len(plan.Differences) != 0 || len(plan.Remaining) != 2 {
		t.Errorf("would copy %v, and leave %v", plan.Differences, plan.Remaining)
	}
}

func TestRequiredPathIsNeverCopied(t *testing.T) {
	p := usingPair(t)
	p.set.used.Compared = []string{p.dir + "/etc/app/server"}
	p.set.used.Required = []string{p.dir + "/etc/key", p.dir + "/etc/program"}
	p.create("etc/key=1", "etc/program=", "etc/app/server=")
	p.handOver()
	p.create("etc/key=2")
	plan, err := p.plan()
	must(t, err)
	if len(plan.Differences) != 0 || len(plan.Remaining) != 2 || p.differences() != "etc/app[type] etc/app/server[type] etc/program[type]" {
		t.Errorf("would copy %v, and leave %v of %s", plan.Differences, plan.Remaining, p.differences())
	}
}
