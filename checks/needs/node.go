package needs

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"haven/checks"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
	"haven/internal/process"
)

// NodeTypes returns the check types that inspect the node itself. active is as in Options.
func NodeTypes(active func(ctx context.Context, unit string) error) map[config.CheckType]checks.Constructor {
	types := map[config.CheckType]checks.Constructor{}
	for kind, test := range map[config.CheckType]func(ctx context.Context, subject string) error{
		config.CheckUnit:      active,
		config.CheckProcess:   func(_ context.Context, name string) error { return checkProcess(name) },
		config.CheckInterface: func(_ context.Context, name string) error { return checkCarrier(name) },
		config.CheckRoute:     func(_ context.Context, to string) error { return routeExists(to) },
		config.CheckFile:      func(_ context.Context, path string) error { return fileExists(path) },
	} {
		types[kind] = func(t checks.Target, _ checks.Options) (checks.Probe, error) {
			return &nodeProbe{
				description: string(kind) + " " + t.Subject,
				query:       func(ctx context.Context) error { return test(ctx, t.Subject) },
				asksSystemd: kind == config.CheckUnit,
			}, nil
		}
	}
	return types
}

// nodeProbe queries the kernel or systemd. A query can hang, for example on a dead file
// server. The probe then times out, and starts no new query until the old one returns.
type nodeProbe struct {
	description string
	query       func(context.Context) error
	pending     chan error // of the running query; nil if there is none
	// asksSystemd makes a timeout doubt instead of a failure. systemd answers nobody during a daemon-reload, while its
	// units keep working.
	asksSystemd bool
}

var errTimedOut = diag.New("timed out")

func (p *nodeProbe) Probe(ctx context.Context) checks.Result {
	select {
	case <-p.pending: // discard a stale result
		p.pending = nil
	default:
	}
	if p.pending == nil {
		answer := make(chan error, 1)
		p.pending = answer
		go func() {
			defer func() {
				if r := recover(); r != nil {
					answer <- diag.Errorf("the check panicked: %v", r)
				}
			}()
			err := p.query(ctx)
			if err != nil && ctx.Err() != nil {
				err = errTimedOut
			}
			answer <- err
		}()
	}
	var err error
	select {
	case err = <-p.pending:
		p.pending = nil
	case <-ctx.Done():
		err = errTimedOut
	}
	if err == nil {
		return checks.Result{OK: true, Weight: checks.NoWeight}
	}
	isUnable := process.IsShortage(err)
	if errors.Is(err, errTimedOut) {
		isUnable = p.asksSystemd
		err = diag.Errorf("%s: %w", diag.Own(p.description), err)
	}
	return checks.Result{Reason: err.Error(), Cause: diag.Cause(err), Weight: checks.NoWeight, Unable: isUnable}
}

// commandLength is how much of a program's name the kernel keeps.
const commandLength = 15

// checkProcess returns nil if a process with this name or executable path is running. Zombies
// do not count.
func checkProcess(name string) error {
	list, err := process.List()
	if err != nil {
		return err
	}
	for _, p := range list {
		found := p.Command == name[:min(len(name), commandLength)]
		if strings.HasPrefix(name, "/") {
			path, _ := os.Readlink("/proc/" + strconv.Itoa(p.PID) + "/exe")
			found = strings.TrimSuffix(path, " (deleted)") == name // an upgrade may have replaced the file
		}
		if found && !p.Exited() {
			return nil
		}
	}
	return diag.Errorf("process %s is not running", name)
}

// checkCarrier returns nil if an interface is up and has a carrier.
func checkCarrier(name string) error {
	v, err := network.Current()
	if err != nil {
		return diag.Errorf("look up interface %s: %w", name, err)
	}
	i := v.InterfaceByName(name)
	if i == nil {
		return diag.Errorf("interface %s does not exist", name)
	}
	if reason := v.Settled(i.Index).Problem(); reason != "" {
		return diag.New(reason)
	}
	return nil
}

// watchInterface calls changed when the interface of that name changes, comes or goes, until the context ends.
func watchInterface(ctx context.Context, name string, changed func()) {
	v, err := network.Shared()
	for err != nil {
		if process.Pause(ctx, reasonReportInterval) != nil { // the probes report the error
			return
		}
		v, err = network.Shared()
	}

	var last atomic.Pointer[network.Interface]
	last.Store(v.InterfaceByName(name))
	unsubscribe := v.Subscribe(func(network.Change) {
		current := v.InterfaceByName(name)
		previous := last.Swap(current)
		if previous != current {
			changed()
		}
	})
	defer unsubscribe()
	<-ctx.Done()
}

// routeSamples is the maximum number of addresses that routeExists looks up.
const routeSamples = 64

// routeExists returns nil if the node has a usable route to exactly this prefix, or to "default".
//
// A router has too many routes to list, and the kernel answers only for single addresses. So routeExists asks for
// addresses all over the prefix, until an address has no more specific route. If every address has a more specific
// route that works, the wanted route is hidden and not needed, and the check passes.
func routeExists(to string) error {
	if to == "default" {
		to = "0.0.0.0/0"
	}
	prefix, err := netip.ParsePrefix(to)
	if err != nil {
		return err
	}
	v, err := network.Shared()
	if err != nil {
		return diag.Errorf("look up the route to %s: %w", prefix, err)
	}
	missing := diag.Errorf("there is no route to %s", prefix)
	random := rand.NewPCG(0, 0) // the same addresses in each probe, so that the result is steady
	var hidden, gap bool
	for range routeSamples {
		r, found, err := v.RouteTo(network.Flow{To: addressIn(prefix, random)})
		switch {
		case err != nil:
			return err
		case !found: // or a more specific route rejects the address
			gap = true
		case r.Type != unix.RTN_UNICAST: // such as the node's own address
		case r.To.Bits() < prefix.Bits():
			return missing
		case r.To.Bits() > prefix.Bits():
			hidden = true
			gap = gap || r.Dead
		case r.Dead:
			return diag.Errorf("the route to %s is unusable: its link is down", prefix)
		default:
			return nil
		}
	}
	if hidden && !gap {
		return nil
	}
	return missing
}

// addressIn returns a random address within the prefix.
func addressIn(p netip.Prefix, random rand.Source) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	for i := p.Bits() / 8; i < len(b); i++ {
		b[i] |= byte(random.Uint64()) >> max(p.Bits()-8*i, 0)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

func fileExists(path string) error {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return diag.Errorf("there is no %s", path)
	}
	return err
}
