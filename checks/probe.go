package checks

import (
	"context"
	"log/slog"
	"net/netip"
	"syscall"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Result is the result of one probe.
type Result struct {
	OK bool
	// Reason explains a failure to an operator. After a success it is usually
	// empty, or holds a detail such as replica lag or a program's output.
	Reason string
	// Cause is the part of Reason that Haven has written itself. The rest counts as the server's output.
	Cause string
	// Weight is the weight requested by an exec check, or NoWeight.
	Weight int
	// Unable means that the probe could not begin on this node (see process.IsShortage), or that systemd has not
	// answered it. The probe has neither failed
	// nor passed.
	Unable bool
}

// NoWeight means that a result requests no weight.
const NoWeight = -1

// passed returns the result of a server that works.
func passed() Result { return Result{OK: true, Weight: NoWeight} }

// failed returns the result of a server that does not work.
func failed(format string, args ...any) Result {
	err := diag.Errorf(format, args...)
	return Result{Reason: err.Error(), Cause: diag.Of(err).Cause, Weight: NoWeight}
}

// resultOf returns a passing result if err is nil, and otherwise a failure that describes err.
func resultOf(err error) Result {
	if err != nil {
		return failed("%s", describeError(err))
	}
	return passed()
}

// Probe checks once whether a server works.
type Probe interface {
	// Probe ends when ctx does, at the latest: its deadline is the check's
	// timeout. An engine never runs two probes of one target at once.
	Probe(ctx context.Context) Result
}

// ProbeFunc adapts a function to the Probe interface.
type ProbeFunc func(ctx context.Context) Result

// Probe implements [Probe].
func (f ProbeFunc) Probe(ctx context.Context) Result { return f(ctx) }

// Options configures an engine and its probes. The zero value is usable,
// except for checks of the type exec.
type Options struct {
	// Changed is called when a target gets its first result, goes up or down, or
	// requests another weight while up. Calls are made in order, one at a time,
	// with no lock held. The target is not probed again until the call returns. A
	// call may still be running after Set has removed its target.
	Changed func(key string, h Health)
	// Began is told how long after its due time each probe begins. It may be nil. It is called with the engine's
	// lock held, so it must not block.
	Began func(late time.Duration)
	// Programs runs the programs of exec checks; nil: such checks always fail.
	Programs process.Runner
	// MaxConcurrent limits concurrent probes; 0: as many as the open-file
	// limit allows, up to 8192.
	MaxConcurrent int
	// Types adds check types to the built-in ones.
	Types map[config.CheckType]Constructor
	// Eager probes a new target at once and, if the target answers promptly, decides within a second: after one good
	// probe regardless of Rise, or after Fall failures in quick succession.
	Eager bool
	// AssumeUp counts a new target as up until it fails by the rules of its check.
	AssumeUp bool
	// MaxConcurrentPrograms limits concurrent exec checks; 0: 32.
	MaxConcurrentPrograms int
	// Log may be nil.
	Log *slog.Logger
}

// defaultMaxConcurrent reserves a little over a quarter of the open-file limit
// for the rest of the process.
func defaultMaxConcurrent() int {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return 256
	}
	const maxFiles = 10922 // three quarters of this number are just under 8192
	available := max(r.Cur, 400) - 256
	return int(min(available, maxFiles)) * 3 / 4
}

// Constructor validates a check and prepares its probe, without network
// access. Its error describes a mistake in the check's configuration.
type Constructor func(t Target, o Options) (Probe, error)

// constructors maps each check type to its Constructor. A protocol's file adds its Constructor in an init function with
// register.
var constructors = map[config.CheckType]Constructor{}

// register adds a type of check. It is for init functions only.
func register(t config.CheckType, c Constructor) {
	if _, twice := constructors[t]; twice {
		panic("checks: two probes for the type " + string(t))
	}
	constructors[t] = c
}

// Prepare returns the probe for a target without contacting the server. An
// error describes a mistake in the check's configuration.
func Prepare(t Target, o Options) (Probe, error) {
	c, ok := constructors[t.Check.Type]
	if !ok {
		c, ok = o.Types[t.Check.Type]
	}
	if !ok {
		return nil, diag.Errorf("unknown check type %q", t.Check.Type)
	}
	return c(t, o)
}

// address returns the address to probe: the check's, or else the server's.
func address(t Target) (netip.Addr, error) {
	addr := t.Server.Addr()
	if t.Check.Address.IsValid() {
		addr = t.Check.Address
	}
	if !addr.IsValid() {
		return netip.Addr{}, diag.Errorf("the %s check has no address", t.Check.Type)
	}
	if s := t.Check.Source; s.IsValid() && s.Is4() != addr.Is4() {
		return netip.Addr{}, diag.Errorf("the %s check of %s cannot use the source address %s: one is IPv4 and the other IPv6",
			t.Check.Type, addr, s)
	}
	return addr.Unmap(), nil
}

// endpoint returns the address and port to probe: the check's, or else the
// server's. The protocol's well-known port is the last resort.
func endpoint(t Target) (netip.AddrPort, error) {
	addr, err := address(t)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port := t.Server.Port()
	if t.Check.Port != 0 {
		if t.Check.Port < 0 || t.Check.Port > 65535 {
			return netip.AddrPort{}, diag.Errorf("port %d: a port is a number from 1 to 65535", t.Check.Port)
		}
		port = uint16(t.Check.Port)
	}
	if port == 0 {
		port = t.Check.Type.Port()
	}
	if port == 0 {
		return netip.AddrPort{}, diag.Errorf("the %s check of %s has no port: a service with a firewall mark has none, so the check needs port = …",
			t.Check.Type, addr)
	}
	return netip.AddrPortFrom(addr, port), nil
}
