package ipvs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"haven/config"
)

// Table reconciles Haven's services in a kernel's table. It serialises
// its callers; each waits at most until its deadline.
type Table struct {
	kernel Kernel
	token  chan struct{}
	// started are the daemons that this table has started.
	started map[Role]Daemon
	// interfaces holds the state of each daemon's interface when the daemon started.
	interfaces     map[Role]string
	interfaceState func(name string) string
}

// New returns a Table for a kernel. Nothing is read yet.
func New(k Kernel) *Table {
	t := &Table{
		kernel:         k,
		token:          make(chan struct{}, 1),
		started:        map[Role]Daemon{},
		interfaces:     map[Role]string{},
		interfaceState: interfaceState,
	}
	t.token <- struct{}{}
	return t
}

func (t *Table) lock(ctx context.Context) error {
	select {
	case <-t.token:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for an earlier change of the IPVS table: %w", ctx.Err())
	}
}

func (t *Table) unlock() { t.token <- struct{}{} }

// maxPasses is how often Apply lists and changes before it gives up because
// another program changes the same services.
const maxPasses = 3

// Apply makes the table match want: it lists, changes what differs, and
// repeats until nothing does. mine lists the services that Haven added
// earlier, in any run of the daemon; those no longer wanted are deleted.
// Other services are left alone unless they are in want.
//
// A failure in one service does not stop the others, and the error is then a
// [ServiceErrors]. Any other error concerns the whole table, such as a
// [MissingError] for [Module]. The completed changes are returned even with
// an error.
func (t *Table) Apply(ctx context.Context, want []Service, mine []config.Virtual) (Changes, error) {
	normal := make([]Service, 0, len(want))
	seen := map[config.Virtual]bool{}
	permanent := ServiceErrors{} // a retry would not help
	for _, s := range want {
		s = s.Normalize()
		if err := s.validate(); err != nil {
			permanent[s.Virtual] = err
		}
		if seen[s.Virtual] {
			permanent[s.Virtual] = fmt.Errorf("%s is defined twice", s.Virtual)
		}
		seen[s.Virtual] = true
		normal = append(normal, s)
	}

	if err := t.lock(ctx); err != nil {
		return nil, err
	}
	defer t.unlock()

	var done Changes
	failed := ServiceErrors{}
	for pass := 0; ; pass++ {
		have, err := t.kernel.List(ctx)
		if err != nil {
			return done, failed.join(err)
		}
		todo := slices.DeleteFunc(Diff(have, normal, mine...), func(c Change) bool {
			return permanent[c.Service.Virtual] != nil
		})
		if len(todo) == 0 {
			return done, permanent.err()
		}
		if err := ctx.Err(); err != nil {
			return done, failed.join(err)
		}
		if pass == maxPasses {
			return done, failed.addUnconverged(todo, permanent).err()
		}
		var made []Change
		made, failed = t.applyChanges(ctx, have, normal, todo)
		done = append(done, made...)
		for v, err := range failed {
			var missing *MissingError
			switch {
			case !errors.As(err, &missing):
			case missing.Module == Module:
				return done, err
			default:
				permanent[v] = err
			}
		}
	}
}

// ServiceErrors holds the error of each service that failed. All others were
// applied.
type ServiceErrors map[config.Virtual]error

// Error lists the errors, one per line.
func (e ServiceErrors) Error() string { return errors.Join(e.Unwrap()...).Error() }

// Unwrap returns the errors, sorted by service.
func (e ServiceErrors) Unwrap() []error {
	var all []error
	for _, v := range slices.SortedFunc(maps.Keys(e), compareVirtual) {
		all = append(all, e[v])
	}
	return all
}

// err is nil where nothing has failed.
func (e ServiceErrors) err() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// join combines an error about the whole table with the earlier service
// errors.
func (e ServiceErrors) join(err error) error {
	if len(e) == 0 {
		return err
	}
	return fmt.Errorf("%w; earlier error: %s", err, e.Error())
}

// addUnconverged adds the services that are not as wanted though no change has failed.
func (e ServiceErrors) addUnconverged(todo Changes, permanent ServiceErrors) ServiceErrors {
	all := maps.Clone(permanent)
	differs := map[config.Virtual]Changes{}
	for _, c := range todo {
		differs[c.Service.Virtual] = append(differs[c.Service.Virtual], c)
	}
	for v, changes := range differs {
		all[v] = e[v]
		if all[v] == nil {
			all[v] = fmt.Errorf("the kernel's IPVS table keeps changing: something else on this node changes it too (ldirectord, keepalived, ipvsadm?): %s",
				changes)
		}
	}
	return all
}

// liveServers holds the servers of a service that get new connections.
type liveServers map[config.Virtual]map[netip.AddrPort]bool

func (l liveServers) set(v config.Virtual, r Server, there bool) {
	if l[v] == nil {
		l[v] = map[netip.AddrPort]bool{}
	}
	if there && r.Weight > 0 {
		l[v][r.Address] = true
	} else {
		delete(l[v], r.Address)
	}
}

// applyChanges makes the changes one by one. After a failure, a service that should have servers keeps its last server:
// the failed change may have been adding that server's replacement.
func (t *Table) applyChanges(ctx context.Context, have, want []Service, todo []Change) (made []Change, failed ServiceErrors) {
	serving, wanted := liveServers{}, liveServers{}
	for _, s := range have {
		s = s.normalizeListed()
		for _, r := range s.Servers {
			serving.set(s.Virtual, r, true)
		}
	}
	for _, s := range want {
		for _, r := range s.Servers {
			wanted.set(s.Virtual, r, true)
		}
	}

	failed = ServiceErrors{}
	absent := map[config.Virtual]bool{}
	for _, c := range todo {
		v := c.Service.Virtual
		mustKeepServer := failed[v] != nil && len(wanted[v]) > 0
		if absent[v] || mustKeepServer && removesLastServer(serving[v], c) {
			continue
		}
		if err := t.applyChange(ctx, c); err != nil {
			failed[v] = errors.Join(failed[v], err)
			absent[v] = c.Kind == AddService
			var missing *MissingError
			if errors.As(err, &missing) && missing.Module == Module || ctx.Err() != nil {
				break
			}
			continue
		}
		switch c.Kind {
		case AddServer, UpdateServer:
			serving.set(v, c.Server, true)
		case DeleteServer:
			serving.set(v, c.Server, false)
		}
		made = append(made, c)
	}
	return made, failed
}

// removesLastServer reports whether a change leaves the service without a server.
func removesLastServer(serving map[netip.AddrPort]bool, c Change) bool {
	ends := c.Kind == DeleteServer || c.Kind == UpdateServer && c.Server.Weight == 0
	return ends && len(serving) == 1 && serving[c.Server.Address]
}

// applyChange applies one change. Losing a race with another program is an ordinary
// error: the next pass lists again.
func (t *Table) applyChange(ctx context.Context, c Change) error {
	v := c.Service.Virtual
	switch c.Kind {
	case AddService:
		return t.kernel.AddService(ctx, c.Service)
	case UpdateService:
		return t.kernel.UpdateService(ctx, c.Service)
	case AddServer:
		return t.kernel.AddServer(ctx, v, c.Server)
	case UpdateServer:
		return t.kernel.UpdateServer(ctx, v, c.Server)
	case DeleteServer:
		return t.kernel.DeleteServer(ctx, v, c.Server.Address)
	default:
		return t.kernel.DeleteService(ctx, v)
	}
}

// List reads the kernel's table, including the services of other programs.
func (t *Table) List(ctx context.Context) ([]Service, error) { return t.kernel.List(ctx) }

// SetTimeouts sets the kernel's idle timeouts; see [Kernel].
func (t *Table) SetTimeouts(ctx context.Context, idle config.IdleTimeouts) error {
	return t.kernel.SetTimeouts(ctx, idle)
}
