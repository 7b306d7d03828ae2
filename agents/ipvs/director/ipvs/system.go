package ipvs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	moby "github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"haven/config"
)

// callTimeout bounds one call to the kernel whose context has no nearer deadline.
const callTimeout = 5 * time.Second

// maxStuck is how many calls may hang before new ones are refused.
const maxStuck = 4

// Options configures a System. The zero value is usable.
type Options struct {
	// Namespace is the file of a network namespace; empty: the process's.
	Namespace string
	// Load loads a kernel module; nil: modprobe.
	Load func(ctx context.Context, module string) error
}

// System is the running kernel's table, through moby/ipvs. Its methods can be
// called from many goroutines; one call at a time goes to the kernel.
//
// moby/ipvs looks up the netlink family once per process. If the kernel has no IPVS then, every later change seems to
// succeed and does nothing. So System checks first, loads the module, and uses moby/ipvs only when IPVS answers. The
// library also waits forever for a lost answer. So each call runs in its own goroutine, the socket is closed at the
// deadline, and the next call opens a new socket.
type System struct {
	options Options
	token   chan struct{} // holds one token; guards the fields below
	session *session
	stuck   chan struct{} // a token for each call that has not returned
}

// session holds the sockets, and the netlink family id at the time they were
// opened.
type session struct {
	moby    *moby.Handle
	generic *generic
	family  uint16
}

func (s *session) close() {
	if s.moby != nil {
		s.moby.Close()
	}
	s.generic.close()
}

// NewSystem returns the running kernel's table. Nothing is looked up or
// loaded before the first call.
func NewSystem(o Options) *System {
	if o.Load == nil {
		o.Load = modprobe
	}
	k := &System{options: o, token: make(chan struct{}, 1), stuck: make(chan struct{}, maxStuck)}
	k.token <- struct{}{}
	return k
}

// Close closes the sockets. The table stays as it is, and a later call opens the sockets again.
func (k *System) Close() {
	<-k.token
	k.closeSession()
	k.token <- struct{}{}
}

func (k *System) closeSession() {
	if k.session != nil {
		k.session.close()
		k.session = nil
	}
}

// do runs f with exclusive use of the sockets, and waits for f until the deadline.
func (k *System) do(ctx context.Context, what string, f func(*session) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	select {
	case <-k.token:
		defer func() { k.token <- struct{}{} }()
	case <-ctx.Done():
		return fmt.Errorf("%s: wait for an earlier call to the kernel: %w", what, ctx.Err())
	}
	s, err := k.ensureSession(ctx)
	if err == nil {
		_, err = callWithDeadline(ctx, k, func() (struct{}, error) { return struct{}{}, f(s) })
	}
	if _, ok := errors.AsType[*MissingError](err); ok {
		return err // the message needs no context
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, explain(err))
	}
	return nil
}

// query is do for a call with a result. A channel carries the result, because a call that
// timed out may still finish later.
func query[T any](ctx context.Context, k *System, what string, f func(*session) (T, error)) (T, error) {
	result := make(chan T, 1)
	err := k.do(ctx, what, func(s *session) error {
		value, err := f(s)
		result <- value
		return err
	})
	if err != nil {
		var none T
		return none, err
	}
	return <-result, nil
}

// callWithDeadline runs a call to the kernel, which cannot be interrupted. A call that does not return in time is
// abandoned, and its sockets are closed.
func callWithDeadline[T any](ctx context.Context, k *System, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	select {
	case k.stuck <- struct{}{}:
	default:
		return none, fmt.Errorf("%d earlier calls to the kernel's IPVS have not returned, and Haven makes no new call until one does; check dmesg, or reboot",
			maxStuck)
	}
	done := make(chan result, 1)
	go func() {
		value, err := f()
		<-k.stuck
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		k.closeSession()
		return none, fmt.Errorf("timed out waiting for the kernel: %w", ctx.Err())
	}
}

// ensureSession returns the open session or opens one, loading IPVS if necessary.
func (k *System) ensureSession(ctx context.Context) (*session, error) {
	if k.session != nil {
		return k.session, nil
	}
	lookup := func() (uint16, error) { return lookUpFamily(k.options.Namespace) }
	family, err := callWithDeadline(ctx, k, lookup)
	if err != nil {
		return nil, err
	}
	if family == 0 {
		reason := k.options.Load(ctx, Module)
		family, err = callWithDeadline(ctx, k, lookup)
		if err != nil {
			return nil, err
		}
		if family == 0 {
			return nil, &MissingError{Module, reason}
		}
	}
	// A session that opens after the deadline is left to the garbage collector.
	s, err := callWithDeadline(ctx, k, func() (*session, error) { return openSession(k.options.Namespace, family) })
	if err != nil {
		return nil, err
	}
	k.session = s
	return s, nil
}

// cachedFamily is the family id that moby/ipvs has cached for the life of this
// process.
var cachedFamily struct {
	sync.Mutex
	family uint16
}

// openSession opens the sockets. IPVS must be loaded. Only this function may
// call moby.New.
func openSession(namespace string, family uint16) (*session, error) {
	cachedFamily.Lock()
	defer cachedFamily.Unlock()
	if cachedFamily.family != 0 && cachedFamily.family != family {
		return nil, fmt.Errorf("the module ip_vs was reloaded after havend started: run systemctl restart havend")
	}
	m, err := moby.New(namespace)
	if err != nil {
		return nil, fmt.Errorf("open an IPVS socket: %w", err)
	}
	if cachedFamily.family == 0 {
		// If moby/ipvs missed the family id, every service seems present, even
		// this invalid one.
		invalid := &moby.Service{AddressFamily: unix.AF_INET, Protocol: 255, Address: net.IPv4zero,
			Netmask: netmask(false, 0)}
		if m.IsServicePresent(invalid) {
			m.Close()
			return nil, fmt.Errorf("the kernel has IPVS, but havend cannot access it: run systemctl restart havend")
		}
		cachedFamily.family = family
	}
	g, err := openGeneric(namespace)
	if err != nil {
		m.Close()
		return nil, err
	}
	return &session{moby: m, generic: g, family: family}, nil
}

// explain adds advice for the operator to the kernel's errors.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("%w: only root can change IPVS (CAP_NET_ADMIN, not in a user namespace): run havend as root", err)
	case errors.Is(err, unix.EAGAIN):
		return fmt.Errorf("the kernel did not respond within %s: %w", callTimeout, err)
	case errors.Is(err, unix.EAFNOSUPPORT):
		return fmt.Errorf("%w: the kernel's IPVS is built without IPv6", err)
	}
	return err
}

// List reads the table. It is not atomic: concurrent changes may or may not
// appear.
func (k *System) List(ctx context.Context) (list []Service, err error) {
	for range 2 {
		list, err = query(ctx, k, "list the IPVS table", (*session).list)
		// ENOENT means that the module was unloaded or reloaded.
		if !errors.Is(err, unix.ENOENT) {
			break
		}
		k.Close()
	}
	return list, err
}

func (s *session) list() ([]Service, error) {
	found, err := s.moby.GetServices()
	if err != nil {
		return nil, err
	}
	var list []Service
	seen := map[config.Virtual]bool{}
	for _, m := range found {
		service, err := fromMoby(m)
		if err != nil {
			return nil, err
		}
		if seen[service.Virtual] { // moved within the listing
			continue
		}
		seen[service.Virtual] = true
		servers, err := s.moby.GetDestinations(m)
		if err != nil {
			return nil, fmt.Errorf("%s: list its servers: %w", service.Virtual, err)
		}
		for _, d := range servers {
			r, err := fromDestination(d)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", service.Virtual, err)
			}
			service.Servers = append(service.Servers, r)
		}
		slices.SortFunc(service.Servers, func(a, b Server) int { return a.Address.Compare(b.Address) })
		service.Servers = slices.CompactFunc(service.Servers, func(a, b Server) bool { return a.Address == b.Address })
		list = append(list, service)
	}
	slices.SortFunc(list, func(a, b Service) int { return compareVirtual(a.Virtual, b.Virtual) })
	return list, nil
}

// AddService implements [Kernel].
func (k *System) AddService(ctx context.Context, s Service) error {
	return k.withScheduler(ctx, fmt.Sprintf("add %s", s.Virtual), s, func(x *session, m *moby.Service) error {
		return wrapExists(x.moby.NewService(m))
	})
}

// UpdateService implements [Kernel].
func (k *System) UpdateService(ctx context.Context, s Service) error {
	return k.withScheduler(ctx, fmt.Sprintf("change %s", s.Virtual), s, func(x *session, m *moby.Service) error {
		return wrapMissing(x.moby.UpdateService(m), unix.ESRCH)
	})
}

// withScheduler runs a change that names a scheduler. If the kernel cannot load the scheduler's module itself,
// withScheduler loads the module and retries.
func (k *System) withScheduler(ctx context.Context, what string, s Service, f func(*session, *moby.Service) error) error {
	s = s.Normalize()
	if err := s.validate(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	change := func() error { return k.do(ctx, what, func(x *session) error { return f(x, toMoby(s)) }) }
	err := change()
	if !errors.Is(err, unix.ENOENT) {
		return err
	}
	module := Module + "_" + s.Scheduler
	reason := k.options.Load(ctx, module)
	if err := change(); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return fmt.Errorf("%s: %w", what, &MissingError{module, reason})
}

// DeleteService implements [Kernel].
func (k *System) DeleteService(ctx context.Context, v config.Virtual) error {
	return k.do(ctx, fmt.Sprintf("remove %s", v), func(x *session) error {
		return wrapMissing(x.moby.DelService(identify(v)), unix.ESRCH)
	})
}

// AddServer implements [Kernel].
func (k *System) AddServer(ctx context.Context, v config.Virtual, r Server) error {
	return k.do(ctx, fmt.Sprintf("%s: add server %s", v, serverName(r.Address)), func(x *session) error {
		return wrapMissing(wrapExists(x.moby.NewDestination(identify(v), toDestination(r))), unix.ESRCH)
	})
}

// UpdateServer implements [Kernel].
func (k *System) UpdateServer(ctx context.Context, v config.Virtual, r Server) error {
	return k.do(ctx, fmt.Sprintf("%s: change server %s", v, serverName(r.Address)), func(x *session) error {
		return wrapMissing(x.moby.UpdateDestination(identify(v), toDestination(r)), unix.ESRCH, unix.ENOENT)
	})
}

// DeleteServer implements [Kernel].
func (k *System) DeleteServer(ctx context.Context, v config.Virtual, a netip.AddrPort) error {
	return k.do(ctx, fmt.Sprintf("%s: remove server %s", v, serverName(a)), func(x *session) error {
		return wrapMissing(x.moby.DelDestination(identify(v), toDestination(Server{Address: a})), unix.ESRCH, unix.ENOENT)
	})
}

// SetTimeouts implements [Kernel].
func (k *System) SetTimeouts(ctx context.Context, t config.IdleTimeouts) error {
	return k.do(ctx, "set the timeouts of IPVS", func(x *session) error {
		return x.moby.SetConfig(&moby.Config{TimeoutTCP: t.TCP, TimeoutTCPFin: t.TCPFin, TimeoutUDP: t.UDP})
	})
}

// Daemons implements [Kernel].
func (k *System) Daemons(ctx context.Context) (Sync, error) {
	return query(ctx, k, "list the synchronisation daemons of IPVS", func(x *session) (Sync, error) {
		return x.generic.daemons(x.family)
	})
}

// StartDaemon implements [Kernel].
func (k *System) StartDaemon(ctx context.Context, r Role, d Daemon) error {
	return k.do(ctx, fmt.Sprintf("start the synchronisation %s of IPVS (%s)", r, d), func(x *session) error {
		err := wrapExists(x.generic.startDaemon(x.family, r, d))
		if errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("%w: there is no interface %s on this node, or it is down or cannot do multicast",
				err, d.Interface)
		}
		return err
	})
}

// StopDaemon implements [Kernel].
func (k *System) StopDaemon(ctx context.Context, r Role) error {
	return k.do(ctx, fmt.Sprintf("stop the synchronisation %s of IPVS", r), func(x *session) error {
		return wrapMissing(x.generic.stopDaemon(x.family, r), unix.ESRCH)
	})
}

// wrapExists maps EEXIST to ErrExists.
func wrapExists(err error) error {
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("%w: %w", ErrExists, err)
	}
	return err
}

// wrapMissing maps the given errno values to ErrMissing.
func wrapMissing(err error, numbers ...unix.Errno) error {
	for _, n := range numbers {
		if errors.Is(err, n) {
			return fmt.Errorf("%w: %w", ErrMissing, err)
		}
	}
	return err
}
