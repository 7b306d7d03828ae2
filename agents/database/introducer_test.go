package database

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"haven/agents/database/internal/certificate"
)

// Certificates returns the server's process ID in place of a certificate.
func (f *fake) Certificates(context.Context) (chain certificate.Chain, err error) {
	f.set(func() { chain, err = certificate.Chain{{byte(f.pid)}}, f.errs["Certificates"] })
	return chain, err
}

func (f *fake) trust() *introducer {
	d, _ := f.agent.database(resource)
	return d.trust
}

func TestNewServerIsSecuredWithoutACertificate(t *testing.T) {
	play(t, detached, func(f *fake) {
		f.errs["Certificates"] = ErrNoProof
		f.assign(followN2)
		f.pass(time.Minute)
		f.newDaemon(f.agent.Dir)
		if f.trust().Known("n1").Unsecured || f.trust().Known("n2").Unsecured {
			f.t.Error("a password would go to a server without a certificate")
		}
	})
}

func TestOlderServerIsSecuredWhenItCanBe(t *testing.T) {
	play(t, detached, func(f *fake) {
		if err := os.WriteFile(filepath.Join(f.agent.Dir, "fake.bookmark"), []byte("of an older version\n"), 0o600); err != nil {
			f.t.Fatal(err)
		}
		f.errs["Certificates"] = ErrNoProof
		expect := func(when string, unsecured, warns bool) {
			f.t.Helper()
			f.pass(time.Minute)
			findings := f.report().Findings
			hasWarning := len(findings) == 1 && strings.Contains(findings[0].Cause, "cannot prove")
			if got := f.trust().Known("n1").Unsecured; got != unsecured || hasWarning != warns {
				f.t.Errorf("%s: unsecured is %t, and the findings are %v", when, got, findings)
			}
		}
		f.assign(followN2)
		expect("without a certificate", true, true)
		f.newDaemon(f.agent.Dir)
		f.assign(followN2)
		expect("after a restart of the daemon", true, true)
		f.set(func() { f.errs["Certificates"] = nil })
		expect("with a certificate", false, false)

		f.set(func() { f.errs["Certificates"] = ErrNoProof })
		f.newDaemon(f.agent.Dir)
		if err := os.Remove(filepath.Join(f.agent.Dir, "fake.introductions")); err != nil {
			f.t.Fatal(err)
		}
		f.assign(followN2)
		expect("after the loss of the certificate, and a reboot", false, true)
	})
}

func TestIntroductionsAreSentOnlyWhenNeeded(t *testing.T) {
	play(t, primary, func(f *fake) {
		other := newFake(f.t, detached)
		other.agent.Node = "n2"
		var calls atomic.Int32
		var isCut atomic.Bool
		f.agent.host.Introduce = func(ctx context.Context, _, arg string) (string, error) {
			calls.Add(1)
			if isCut.Load() {
				return "", errors.New("no response")
			}
			return other.agent.HandleIntroduction(ctx, "n1", arg)
		}
		expectAgreement := func(when string) {
			f.t.Helper()
			f.pass(time.Minute)
			for _, node := range []string{"n1", "n2"} {
				here, there := f.trust().Known(node), other.trust().Known(node)
				forJob := jobTrust{f.trust().database}.Known(node)
				if here.Certificates == nil || !reflect.DeepEqual(here, there) || !reflect.DeepEqual(here, forJob) {
					f.t.Errorf("%s: of %s, n1 knows %v, its job %v, and n2 %v", when, node, here, forJob, there)
				}
			}
			before := calls.Load()
			f.pass(time.Minute)
			if calls.Load() != before {
				f.t.Errorf("%s: the calls do not end", when)
			}
		}
		f.assign(leadAlone)
		f.pass(time.Minute)
		other.assign(afterN1)
		expectAgreement("after n2 has got the database")

		f.set(func() { f.pid = os.Getppid() })
		expectAgreement("after a new certificate")

		isCut.Store(true)
		f.trust().Renew(f.t.Context(), "n2")
		if known := f.trust().Known("n2"); known.Certificates != nil || known.Unsecured {
			f.t.Errorf("a certificate that has failed is still known: %v", known)
		}
		isCut.Store(false)
		expectAgreement("after an outage")
	})
}
