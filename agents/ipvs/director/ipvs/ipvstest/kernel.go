// Package ipvstest provides an in-memory IPVS table that behaves like the kernel's.
package ipvstest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
)

// Kernel is a table in memory. The zero value is empty, has every scheduler, and
// can be used from many goroutines at once.
type Kernel struct {
	// Schedulers are those this kernel has; nil: all of Linux 6.1.
	Schedulers []string
	// Before, if not nil, is called before each change with the call's name ("add service", "start daemon", …), the
	// service and the server; the call fails with the error that Before returns. Before may use the kernel.
	Before func(call string, v config.Virtual, server netip.AddrPort) error
	// After, if not nil, is called after each successful change.
	After func(call string, v config.Virtual, server netip.AddrPort)

	mu       sync.Mutex
	unloaded error // if not nil, every call returns this error
	services []ipvs.Service
	sync     ipvs.Sync
	idle     config.IdleTimeouts
	calls    []string
}

// schedulers are the kernel's.
var schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "mh", "sed", "nq", "fo", "ovf", "twos"}

// Unload empties the table and makes every call answer with an error such as
// *ipvs.MissingError, as a kernel does whose module has gone.
func (k *Kernel) Unload(answer error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unloaded = answer
	k.services = nil
}

// Load undoes Unload.
func (k *Kernel) Load() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unloaded = nil
}

func (k *Kernel) answer() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unloaded
}

// Set replaces the table without recording a call, like an external change.
func (k *Kernel) Set(services ...ipvs.Service) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.services = copies(services)
}

// SetDaemons replaces the daemons without recording a call.
func (k *Kernel) SetDaemons(s ipvs.Sync) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sync = s
}

// Services returns a copy of the table.
func (k *Kernel) Services() []ipvs.Service {
	k.mu.Lock()
	defer k.mu.Unlock()
	return copies(k.services)
}

// Calls returns the changes that were made since the last call of Calls, in
// words: "add server tcp 10.0.0.100:80 10.0.0.21:80".
func (k *Kernel) Calls() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	calls := k.calls
	k.calls = nil
	return calls
}

func copies(list []ipvs.Service) []ipvs.Service {
	list = slices.Clone(list)
	for i := range list {
		list[i].Servers = slices.Clone(list[i].Servers)
		list[i].Flags = slices.Clone(list[i].Flags)
	}
	return list
}

// key identifies a service as the kernel does.
func key(v config.Virtual) config.Virtual { return ipvs.Service{Virtual: v}.Normalize().Virtual }

func (k *Kernel) find(v config.Virtual) *ipvs.Service {
	i := slices.IndexFunc(k.services, func(s ipvs.Service) bool { return key(s.Virtual) == key(v) })
	if i < 0 {
		return nil
	}
	return &k.services[i]
}

// List is the table, sorted.
func (k *Kernel) List(ctx context.Context) ([]ipvs.Service, error) {
	if err := errors.Join(ctx.Err(), k.answer()); err != nil {
		return nil, fmt.Errorf("list the IPVS table: %w", err)
	}
	list := k.Services()
	slices.SortFunc(list, func(a, b ipvs.Service) int {
		if a.String() < b.String() {
			return -1
		}
		return 1
	})
	for _, s := range list {
		slices.SortFunc(s.Servers, func(a, b ipvs.Server) int { return a.Address.Compare(b.Address) })
	}
	return list, nil
}

func (k *Kernel) change(ctx context.Context, call string, v config.Virtual, server netip.AddrPort, f func() error) error {
	what := call
	if v != (config.Virtual{}) {
		what += " " + v.String()
	}
	if server.IsValid() {
		what += " " + server.String()
	}
	if err := errors.Join(ctx.Err(), k.answer()); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if k.Before != nil {
		if err := k.Before(call, v, server); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	k.mu.Lock()
	err := f()
	if err == nil {
		k.calls = append(k.calls, what)
	}
	k.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if k.After != nil {
		k.After(call, v, server)
	}
	return nil
}

var (
	errExists  = fmt.Errorf("%w: %w", ipvs.ErrExists, unix.EEXIST)
	errService = fmt.Errorf("%w: %w", ipvs.ErrMissing, unix.ESRCH)
	errServer  = fmt.Errorf("%w: %w", ipvs.ErrMissing, unix.ENOENT)
)

func (k *Kernel) checkService(s ipvs.Service) error {
	known := k.Schedulers
	if known == nil {
		known = schedulers
	}
	if !slices.Contains(known, s.Scheduler) {
		return &ipvs.MissingError{Module: "ip_vs_" + s.Scheduler}
	}
	maxBits := 32
	if s.Is6() {
		maxBits = 128
	}
	if s.Bits < 1 || s.Bits > maxBits {
		return unix.EINVAL
	}
	return nil
}

// AddService implements [ipvs.Kernel].
func (k *Kernel) AddService(ctx context.Context, s ipvs.Service) error {
	return k.change(ctx, "add service", s.Virtual, netip.AddrPort{}, func() error {
		s := s.Normalize()
		if k.find(s.Virtual) != nil {
			return errExists
		}
		if err := k.checkService(s); err != nil {
			return err
		}
		s.Servers = nil
		k.services = append(k.services, s)
		return nil
	})
}

// UpdateService implements [ipvs.Kernel].
func (k *Kernel) UpdateService(ctx context.Context, s ipvs.Service) error {
	return k.change(ctx, "update service", s.Virtual, netip.AddrPort{}, func() error {
		s := s.Normalize()
		old := k.find(s.Virtual)
		if old == nil {
			return errService
		}
		if err := k.checkService(s); err != nil {
			return err
		}
		s.Servers = old.Servers
		s.Stats = old.Stats
		*old = s
		return nil
	})
}

// DeleteService implements [ipvs.Kernel].
func (k *Kernel) DeleteService(ctx context.Context, v config.Virtual) error {
	return k.change(ctx, "delete service", v, netip.AddrPort{}, func() error {
		if k.find(v) == nil {
			return errService
		}
		k.services = slices.DeleteFunc(k.services, func(s ipvs.Service) bool { return key(s.Virtual) == key(v) })
		return nil
	})
}

// server finds a service and the index of a server in it, which is -1 if the server is missing.
func (k *Kernel) server(v config.Virtual, a netip.AddrPort) (*ipvs.Service, int, error) {
	s := k.find(v)
	if s == nil {
		return nil, 0, errService
	}
	return s, slices.IndexFunc(s.Servers, func(r ipvs.Server) bool { return r.Address == a }), nil
}

func checkServer(s *ipvs.Service, r ipvs.Server) error {
	switch {
	case r.Address.Addr().Is6() != s.Is6(), r.Upper > math.MaxInt32:
		return unix.EINVAL
	case r.Weight < 0, r.Lower > r.Upper:
		return unix.ERANGE
	}
	return nil
}

// AddServer implements [ipvs.Kernel].
func (k *Kernel) AddServer(ctx context.Context, v config.Virtual, r ipvs.Server) error {
	return k.change(ctx, "add server", v, r.Address, func() error {
		s, i, err := k.server(v, r.Address)
		if err != nil {
			return err
		}
		if err := checkServer(s, r); err != nil {
			return err
		}
		if i >= 0 {
			return errExists
		}
		r.Weight = int(uint16(r.Weight)) // read back as 16 bits
		r.Active = 0
		r.Inactive = 0
		r.Stats = ipvs.Stats{}
		s.Servers = append(s.Servers, r)
		return nil
	})
}

// UpdateServer implements [ipvs.Kernel].
func (k *Kernel) UpdateServer(ctx context.Context, v config.Virtual, r ipvs.Server) error {
	return k.change(ctx, "update server", v, r.Address, func() error {
		s, i, err := k.server(v, r.Address)
		if err != nil {
			return err
		}
		if i < 0 {
			return errServer
		}
		if err := checkServer(s, r); err != nil {
			return err
		}
		old := &s.Servers[i] // its connections stay
		old.Weight = int(uint16(r.Weight))
		old.Forward = r.Forward
		old.Upper = r.Upper
		old.Lower = r.Lower
		return nil
	})
}

// DeleteServer implements [ipvs.Kernel].
func (k *Kernel) DeleteServer(ctx context.Context, v config.Virtual, a netip.AddrPort) error {
	return k.change(ctx, "delete server", v, a, func() error {
		s, i, err := k.server(v, a)
		if err != nil {
			return err
		}
		if i < 0 {
			return errServer
		}
		s.Servers = slices.Delete(s.Servers, i, i+1)
		return nil
	})
}

// Daemons implements [ipvs.Kernel].
func (k *Kernel) Daemons(ctx context.Context) (ipvs.Sync, error) {
	if err := errors.Join(ctx.Err(), k.answer()); err != nil {
		return ipvs.Sync{}, fmt.Errorf("list the synchronisation daemons of IPVS: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sync, nil
}

func (k *Kernel) daemon(r ipvs.Role) **ipvs.Daemon {
	if r == ipvs.Master {
		return &k.sync.Master
	}
	return &k.sync.Backup
}

// StartDaemon implements [ipvs.Kernel].
func (k *Kernel) StartDaemon(ctx context.Context, r ipvs.Role, d ipvs.Daemon) error {
	return k.change(ctx, fmt.Sprintf("start daemon %s %s %d", r, d.Interface, d.ID), config.Virtual{}, netip.AddrPort{}, func() error {
		at := k.daemon(r)
		if *at != nil {
			return errExists
		}
		*at = &d
		return nil
	})
}

// StopDaemon implements [ipvs.Kernel].
func (k *Kernel) StopDaemon(ctx context.Context, r ipvs.Role) error {
	return k.change(ctx, fmt.Sprintf("stop daemon %s", r), config.Virtual{}, netip.AddrPort{}, func() error {
		at := k.daemon(r)
		if *at == nil {
			return errService
		}
		*at = nil
		return nil
	})
}

// SetTimeouts implements ipvs.Kernel.
func (k *Kernel) SetTimeouts(ctx context.Context, t config.IdleTimeouts) error {
	if err := errors.Join(ctx.Err(), k.answer()); err != nil {
		return fmt.Errorf("set the timeouts of IPVS: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.idle = t
	return nil
}

// Timeouts returns what SetTimeouts has set last.
func (k *Kernel) Timeouts() config.IdleTimeouts {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.idle
}
