package checks

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"

	"haven/internal/process"
)

// attempt records why one probe did not reach its server. The record travels in the probe's context, because the
// protocols and their libraries flatten errors to strings.
type attempt struct {
	noListener       atomic.Bool // nothing listens at the address, or the source address is not on this node
	resourceShortage atomic.Bool // see process.IsShortage
}

type attemptKey struct{}

// noteError records a system error, which may be nil, in the attempt that ctx carries.
func noteError(ctx context.Context, err error) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	switch {
	case !ok || err == nil:
	case process.IsShortage(err):
		a.resourceShortage.Store(true)
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.ENETUNREACH):
		a.noListener.Store(true)
	}
}

// runAttempt runs one probe. absent is true if the probe failed because nothing listens at its address.
func runAttempt(ctx context.Context, p Probe) (v Result, absent bool) {
	var a attempt
	v = p.Probe(context.WithValue(ctx, attemptKey{}, &a))
	v.Unable = !v.OK && (v.Unable || a.resourceShortage.Load())
	return v, !v.OK && a.noListener.Load()
}

// firstListener probes the first of several addresses at which something listens.
type firstListener struct {
	addresses []netip.Addr
	probes    []Probe
}

// prepareTarget prepares the target's probe, or one for each of its Local addresses.
func prepareTarget(t Target, o Options, prepare func(Target, Options) (Probe, error)) (Probe, error) {
	if len(t.Local) == 0 {
		return prepare(t, o)
	}
	f := &firstListener{addresses: t.Local}
	for _, a := range t.Local {
		one := t
		one.Server = netip.AddrPortFrom(a, 0)
		one.Local = nil
		if !one.Check.Source.IsValid() {
			one.Check.Source = a // so that the probe fails if another machine has the address
		}
		p, err := prepare(one, o)
		if err != nil {
			return nil, err
		}
		f.probes = append(f.probes, p)
	}
	return f, nil
}

func (f *firstListener) Probe(ctx context.Context) (v Result) {
	var tried []string
	for i, p := range f.probes {
		var absent bool
		v, absent = runAttempt(ctx, p)
		if v.OK {
			return v
		}
		if !absent {
			tried = []string{f.addresses[i].String()}
			break
		}
		tried = append(tried, f.addresses[i].String())
	}
	where := " (at " + strings.Join(tried, " and ") + ")"
	if v.Cause == v.Reason {
		v.Cause += where
	}
	v.Reason += where
	return v
}
