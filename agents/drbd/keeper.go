package drbd

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

var _ agents.CopyKeeper = (*Agent)(nil)

// keeper is what the agent remembers between the calls of KeepCopies. The zero value is ready.
type keeper struct {
	samples     sync.Map // []Status by storage name: what the newest CopyState has seen
	copies      sync.Map // *agents.KeptCopy by storage name
	unprotected sync.Map // string by DRBD resource: why its writes are not protected
	comparisons comparisons
	disks       diskWatch

	mu       sync.Mutex // guards the fields below, the ledger and the settings in the kernel
	handler  handlerProgram
	verified map[string]*Conf // by DRBD resource: the complete file with which the kernel was found to agree
}

// KeepCopies supplies the fencing policy and its handler where a file lacks them, and withdraws them from all other
// resources. It also records on this node that a copy lacks writes, and follows the permit to connect.
func (a *Agent) KeepCopies(ctx context.Context, runner process.Runner, copies []*agents.KeptCopy) error {
	k := &Kernel{Runner: runner, Root: a.Root}
	if len(copies) == 0 {
		a.keeper.disks.stop()
	}
	var errs []error
	for _, kept := range copies {
		a.keeper.disks.start(k, kept.Resample)
		a.keeper.copies.Store(kept.Resource.StorageName(), kept)
		for _, s := range a.keeper.sample(kept) {
			errs = append(errs, k.trackFailedDisk(kept, &s), a.keeper.comparisons.observe(k, kept, &s))
		}
	}
	a.keeper.forgetOtherSamples(copies)
	errs = append(errs, a.keeper.comparisons.forgetOthers(k, copies))
	errs = append(errs, a.withSupplier(k, func(s *supplier) error { return a.keeper.reconcile(ctx, s, copies) }))

	// This comes last, because it waits for a disk that may hang.
	for _, kept := range copies {
		for _, s := range a.keeper.sample(kept) {
			errs = append(errs, k.followPermit(ctx, kept, &s))
			if slices.Contains(kept.Peers, kept.Newest) && !kept.Frozen && s.MayBeOutdated() {
				errs = append(errs, k.outdate(ctx, kept.Log, s.Resource))
			}
		}
	}
	return errors.Join(errs...)
}

// ReleaseCopies withdraws Haven's settings, except from a Primary that needs them until the next daemon runs.
func (a *Agent) ReleaseCopies(ctx context.Context, runner process.Runner, unmanaged []config.Resource) error {
	a.keeper.disks.stop()
	k := &Kernel{Runner: runner, Root: a.Root}
	return a.withSupplier(k, func(s *supplier) error {
		var errs []error
		for _, entry := range slices.Clone(s.ledger.Resources) {
			current, err := k.Status(ctx, entry.Name)
			switch {
			case err != nil || current[0].staysProtected(unmanaged):
			case current[0].hasPrimaryPeer():
				// With DRBD 9, a Secondary without the policy cannot disconnect from a Primary that has it.
				s.ledger.find(entry.Name).Released = true
				err = k.commit(s.ledger)
			default:
				err = s.withdraw(ctx, entry.Name)
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}

// staysProtected reports whether a resource keeps Haven's settings without a daemon. A Primary does, because its group may
// fail over. That cannot happen to an unmanaged group, whose writes must not wait for a daemon that may never return. But
// writes that are frozen already may be those of a former owner, and must never be acknowledged.
func (s *Status) staysProtected(unmanaged []config.Resource) bool {
	isUnmanaged := slices.ContainsFunc(unmanaged, func(r config.Resource) bool { return covers(r, s.Resource) })
	return s.Primary() && (!isUnmanaged || s.Suspended != "")
}

func (p *keeper) sample(kept *agents.KeptCopy) []Status {
	stored, _ := p.samples.Load(kept.Resource.StorageName())
	all, _ := stored.([]Status)
	return all
}

// forgetOtherSamples drops the samples of storage that is not among the copies, which would be outdated at its return.
func (p *keeper) forgetOtherSamples(copies []*agents.KeptCopy) {
	for name := range p.samples.Range {
		if !slices.ContainsFunc(copies, func(kept *agents.KeptCopy) bool { return kept.Resource.StorageName() == name }) {
			p.samples.Delete(name)
		}
	}
}

// whyUnprotected returns why a failover may lose acknowledged writes to a DRBD resource, or "".
func (p *keeper) whyUnprotected(name string) string {
	stored, _ := p.unprotected.Load(name)
	reason, _ := stored.(string)
	return reason
}

// withSupplier runs do, and meanwhile keeps other calls from changing the settings.
func (a *Agent) withSupplier(k *Kernel, do func(*supplier) error) error {
	a.keeper.mu.Lock()
	defer a.keeper.mu.Unlock()
	s := &supplier{kernel: k, ledger: new(ledger), handler: &a.keeper.handler}
	if a.RunDir != "" && filepath.Clean(a.RunDir) != filepath.Dir(DaemonSocket) {
		s.isGuest = true
		return do(s)
	}
	var err error
	s.ledger, err = k.readLedger()
	return errors.Join(err, do(s))
}

// reconcile protects the resources of the copies, and withdraws from all others. A resource of which nothing is known stays
// as it is, and so does a Secondary on which an operator may be working. A Primary is protected in maintenance too, because
// its group may fail over afterwards, without the writes that it has acknowledged alone.
func (p *keeper) reconcile(ctx context.Context, s *supplier, copies []*agents.KeptCopy) error {
	var errs []error
	for _, kept := range copies {
		for _, status := range p.sample(kept) {
			if status.Configured && (status.Primary() || !kept.Frozen) {
				errs = append(errs, p.protect(ctx, s, kept, status.Resource))
			}
		}
	}
	for _, entry := range slices.Clone(s.ledger.Resources) {
		isKept := func(kept *agents.KeptCopy) bool { return covers(kept.Resource, entry.Name) && needsProtection(kept) }
		if !slices.ContainsFunc(copies, isKept) {
			errs = append(errs, s.withdraw(ctx, entry.Name))
		}
	}
	return errors.Join(errs...)
}

// protect supplies what a resource needs, and notes for the status why that is impossible.
func (p *keeper) protect(ctx context.Context, s *supplier, kept *agents.KeptCopy, name string) error {
	conf, err := s.kernel.Conf(ctx)
	file, defined := conf.Resource(name)
	switch {
	case isRefusal(err) && s.ledger.find(name) != nil:
		// The helper needs no drbdadm, so what an earlier call has supplied may still be in force.
		s.ledger.find(name).Released = false
		err = errors.Join(s.kernel.commit(s.ledger), s.checkPolicy(ctx, name, err))
	case isRefusal(err):
		err = s.checkPolicy(ctx, name, err)
	case !defined:
		return err
	case !needsProtection(kept):
		if file.replicas() > 2 {
			err = file.checkProtectable()
		}
	case file.checkProtectable() != nil:
		err = errors.Join(file.checkProtectable(), s.withdraw(ctx, name))
	case p.verified[name] != conf:
		err = s.supply(ctx, conf, &file, kept)
	}
	if ctx.Err() != nil {
		return err // a busy machine is no verdict
	}
	if err != nil {
		p.unprotected.Store(name, diag.Of(err).Cause)
		return diag.Errorf("cannot protect the writes to %s: %w", diag.Own(name), err)
	}
	p.unprotected.Delete(name)

	// drbdadm adjust does not undo what is in the file, so such a resource costs no further program.
	if defined && needsProtection(kept) && s.ledger.find(name) == nil && file.hasHavensFencing() {
		if p.verified == nil {
			p.verified = map[string]*Conf{}
		}
		p.verified[name] = conf
	}
	return nil
}

// checkPolicy returns refusal, which is drbdadm's error, unless the policy in the kernel freezes the writes of a resource.
func (s *supplier) checkPolicy(ctx context.Context, name string, refusal error) error {
	active, err := s.kernel.activeConf(ctx)
	if err != nil {
		return err
	}
	if r, _ := active.Resource(name); checkFreezes(r.body) != nil {
		return refusal
	}
	return nil
}

// protectBeforePromotion closes the gap between drbdadm up or adjust and the next call of KeepCopies. A failure does not
// prevent the start: the status reports it.
func (a *Agent) protectBeforePromotion(ctx context.Context, c *agents.Call, name string) {
	stored, known := a.keeper.copies.Load(c.Resource.StorageName())
	if !known {
		return
	}
	kept := stored.(*agents.KeptCopy)
	k := a.kernel(c)
	conf, _ := k.Conf(ctx)
	if file, _ := conf.Resource(name); file.hasHavensFencing() {
		return
	}
	if err := a.withSupplier(k, func(s *supplier) error { return a.keeper.protect(ctx, s, kept, name) }); err != nil {
		c.Log.Warn("a failover of the group may lose acknowledged writes", "group", c.Group, "error", err)
	}
}
