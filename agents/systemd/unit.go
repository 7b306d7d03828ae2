package systemd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// Units finds systemd units and creates their agents. It is safe for concurrent use.
type Units struct {
	// Root is prepended to systemd's directories; empty: "/".
	Root string
	// Jobs is set only in the daemon. Without it, timers are units like any other.
	Jobs Jobs

	dial func(context.Context) (bus, error) // nil: dial
	idle idleConnection                     // used only with dial

	mayHaveStopped func(names ...string) bool // nil: packagelock.MayHaveStopped
	services       sync.Map                   // the serviceName of each unit that has been asked for
	history        history

	reloads      reloads
	targetActive atomic.Bool // this daemon has activated the target
	spared       sync.Map    // the deadline of each job that has outlived its timer, by its invocation
}

// ErrAbsent means that systemd is not running on this node.
var ErrAbsent = diag.Errorf("%w: systemd is not running on this node (there is no /run/systemd/system)", agents.ErrNotFound)

// Unit returns the agent for a unit; ".service" is added to a name without a type. path is
// the unit file, or empty if none is found, although systemd may still know the unit. The
// error wraps agents.ErrNotFound if systemd is not running (sd_booted(3)).
func (u *Units) Unit(name string) (agent agents.Agent, path string, err error) {
	unit, err := unitName(name)
	if err != nil {
		return nil, "", err
	}
	if err := u.checkRunning(); err != nil {
		return nil, "", err
	}
	u.noteService(unit)
	return &Agent{units: u, unit: unit}, u.findUnitFile(unit), nil
}

// checkRunning returns ErrAbsent if systemd is not running.
func (u *Units) checkRunning() error {
	if info, err := os.Stat(u.path("run/systemd/system")); err != nil || !info.IsDir() {
		return ErrAbsent
	}
	return nil
}

func (u *Units) connect(ctx context.Context) (bus, error) {
	if u.dial != nil {
		return u.dial(ctx)
	}
	return dial(ctx)
}

func (u *Units) path(elements ...string) string {
	root := u.Root
	if root == "" {
		root = "/"
	}
	return filepath.Join(append([]string{root}, elements...)...)
}

// unitDirs is the unit file load path of systemd.unit(5). It omits generator.late, whose
// units wrap init scripts that Haven runs directly.
var unitDirs = []string{
	"etc/systemd/system", "run/systemd/system", "run/systemd/generator",
	"usr/local/lib/systemd/system", "usr/lib/systemd/system", "lib/systemd/system",
}

// findUnitFile returns the path of a unit's file, or of its template.
func (u *Units) findUnitFile(unit string) string {
	names := []string{unit}
	if at := strings.IndexByte(unit, '@'); at >= 0 {
		names = append(names, unit[:at+1]+filepath.Ext(unit))
	}
	for _, name := range names {
		for _, dir := range unitDirs {
			// Do not follow links: a masked unit is a link to /dev/null.
			if info, err := os.Lstat(u.path(dir, name)); err == nil && !info.IsDir() {
				return u.path(dir, name)
			}
		}
	}
	return ""
}

// resourceTypes lists the unit types that can be resources.
var resourceTypes = []string{".service", ".mount", ".target", ".timer", ".socket", ".path"}

// otherTypes are the remaining types of systemd.unit(5).
var otherTypes = []string{".device", ".automount", ".swap", ".slice", ".scope"}

// unitName completes and checks a name.
func unitName(name string) (string, error) {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.\\@"
	switch ext := filepath.Ext(name); {
	case slices.Contains(otherTypes, ext):
		return "", diag.Errorf("unit %q: a %s unit cannot be run as a resource; supported types: %s", name, ext, strings.Join(resourceTypes, ", "))
	case !slices.Contains(resourceTypes, ext):
		name += ".service"
	}
	base := strings.TrimSuffix(name, filepath.Ext(name))
	malformed := base == "" || strings.HasPrefix(base, "@") || strings.Trim(name, letters) != ""
	switch {
	case malformed || len(name) > 255:
		return "", diag.Errorf("unit %q: not a valid unit name (systemd-escape(1) converts a path)", name)
	case strings.HasSuffix(base, "@"):
		return "", diag.Errorf("unit %q is a template: write %sINSTANCE%s", name, base, filepath.Ext(name))
	}
	return name, nil
}

// orderingTarget is ordered between the units and havend; see below.
const orderingTarget = "haven-units.target"

// The files that Haven writes to /run for the shutdown ordering.
//
// At shutdown systemd must stop havend first, so that havend stops its groups in order. The
// units are ordered before havend through a target: with a direct ordering, a killed havend
// could not restart until each unit's current job had finished.
//
// Cluster units should be disabled. systemd then unloads them while they are stopped and
// reads the drop-in at the next start. Only other units need a slow daemon-reload.
//
// CollectMode=inactive is systemd's default. With the other mode, systemd would forget a failed stop at once.
const (
	targetText = `# Written by havend. At shutdown units that Haven has started wait for this to stop,
# and this waits for havend, which stops them in the order of their groups.
[Unit]
Description=Units that Haven has started
Before=havend.service
`
	unitText = `# Written by havend, which starts, stops and monitors this unit. Removed when havend
# exits cleanly while the unit is stopped, and at the next boot.
[Unit]
Before=` + orderingTarget + `
CollectMode=inactive
`
	keptText = `# Written by havend, which keeps this unit running. Removed at the next boot.
[Unit]
Before=` + orderingTarget + `
`
	serviceText = `
[Service]
Restart=no
`
	noTimeoutText = `# Written by havend, which ends a start of this unit only if it makes no progress.
[Service]
TimeoutStartSec=infinity
`
)

// reloads lets concurrent callers share one daemon-reload.
type reloads struct {
	once      sync.Once
	lock      chan struct{} // a mutex that can be waited for with a context
	requested atomic.Uint64 // the number of the latest request
	served    uint64        // the last request served; guarded by lock
}

// reload runs a daemon-reload that covers all files written before this call.
func (u *Units) reload(ctx context.Context, t *session) error {
	r := &u.reloads
	r.once.Do(func() { r.lock = make(chan struct{}, 1) })
	number := r.requested.Add(1)
	select {
	case r.lock <- struct{}{}:
		defer func() { <-r.lock }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if r.served >= number {
		return nil // another caller's reload started after this call
	}
	serves := r.requested.Load()
	err := t.retry(ctx, func(ctx context.Context, b bus) error { return b.Reload(ctx) })
	if err != nil {
		return diag.Errorf("daemon-reload: %w", err)
	}
	r.served = serves
	return nil
}

// activateTarget activates the target, so that it takes part in the shutdown ordering.
func (u *Units) activateTarget(ctx context.Context, t *session) error {
	if u.targetActive.Load() {
		return nil
	}
	s, err := t.query(ctx, orderingTarget)
	if err == nil && !s.isUp() {
		_, err = t.runJob(ctx, orderingTarget, bus.Start)
	}
	if err != nil && !errors.Is(err, errResultLost) {
		return diag.Errorf("reach %s: %w", orderingTarget, err)
	}
	u.targetActive.Store(true)
	return nil
}

// dropIn returns the path of Haven's drop-in for a unit.
func (u *Units) dropIn(unit string) string {
	return u.path("run/systemd/system", unit+".d", "50-haven.conf")
}

// timeoutDropIn returns the path of the drop-in that lifts the start timeout of a Service, which would end a long crash
// recovery. Its name comes after those of other drop-ins.
func (u *Units) timeoutDropIn(unit string) string {
	return u.path("run/systemd/system", unit+".d", "zz-haven-timeout.conf")
}

// environmentFile returns the path of the variables that one start of a Service gets.
func (u *Units) environmentFile(unit string) string {
	return u.path("run/systemd/system", "haven-"+unit+".env")
}

// dropInText returns the drop-in that a unit needs. A KeptUnit retains its Restart= setting.
func (a *Agent) dropInText(s state) string {
	switch {
	case a.keptRunning:
		return keptText
	case a.hasEnvironmentFile:
		return unitText + serviceText + "EnvironmentFile=-" + strings.ReplaceAll(a.units.environmentFile(a.unit), "%", "%%") + "\n"
	case strings.HasSuffix(s.ID, ".service"):
		return unitText + serviceText + a.units.cleanExitText(s) + a.jobText(s)
	}
	return unitText
}

// needsDropIn reports whether systemd has not read a unit's drop-in, or whether the file is outdated. Further lines at
// its end may stay: the job of a timer can also be a member of another resource, and their monitors must not undo each
// other.
func (a *Agent) needsDropIn(s state) bool {
	text, err := os.ReadFile(a.units.dropIn(s.ID))
	return err != nil || !a.hasDropIn(s) || !strings.HasPrefix(string(text), a.dropInText(s))
}

// writeDropIn writes the target and a unit's drop-in, and reports whether either changed.
func (a *Agent) writeDropIn(s state) (written bool, err error) {
	u, unit := a.units, s.ID
	targetChanged, err := u.writeTarget()
	if err != nil {
		return targetChanged, err
	}
	dropInChanged, err := writeOrdering(u.dropIn(unit), a.dropInText(s))
	if err != nil || !a.hasEnvironmentFile {
		return targetChanged || dropInChanged, err
	}
	timeoutChanged, err := writeOrdering(u.timeoutDropIn(unit), noTimeoutText)
	return targetChanged || dropInChanged || timeoutChanged, err
}

func (u *Units) writeTarget() (written bool, err error) {
	return writeOrdering(u.path("run/systemd/system", orderingTarget), targetText)
}

// writeOrdering writes an ordering file and reports whether it changed.
func writeOrdering(path, text string) (written bool, err error) {
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return false, nil
	}
	if err := replaceFile(path, text); err != nil {
		return false, diag.Errorf("order it before havend: %w", err)
	}
	return true, nil
}

// replaceFile writes a file atomically, and creates its directory.
func replaceFile(path, text string) error {
	return nodefile.Volatile(path).WithMode(0o644).WithDir(0o755).Write([]byte(text))
}

// removeDropIn deletes a unit's drop-in, if there is one.
func (u *Units) removeDropIn(unit string) error {
	for _, path := range []string{u.timeoutDropIn(unit), u.dropIn(unit)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return diag.Errorf("remove its drop-in: %w", err)
		}
	}
	_ = os.Remove(filepath.Dir(u.dropIn(unit))) // fails if the directory holds other drop-ins
	return nil
}
