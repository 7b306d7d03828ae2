package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A resource is released when it has left the configuration, and all nodes have said OK since. It then belongs to the
// operator, until an edit names it again. Haven must not even ask for its status.

// unitDir is where Haven looks for the script of a resource.
const unitDir = "/etc/ha.d/resource.d/"

// touchedFile is where a released unit reports an operation.
const touchedFile = "touched"

// unitScript is the last resource of a group. Unlike the service, it sees every operation, also a probe. The arguments
// are the directory that all machines share, and the unit's name.
const unitScript = `#!/bin/sh
[ ! -e %[1]s/%[2]s.released ] || echo "$1 of %[2]s on $(cat ` + nameFile + `)" >>%[1]s/` + touchedFile + `
case $1 in
start) echo $$ >/run/%[2]s ;;
stop) rm -f /run/%[2]s ;;
status) if [ -e /run/%[2]s ]; then echo running; else echo stopped; fi ;;
esac
`

func (g group) unit() string { return g.name() + "-unit" }

// unitInstance returns a text that is new with each start of the group's unit, or "" if that does not run.
func (m *machine) unitInstance(g group) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root/run/%s", m.PID(), g.unit()))
	return strings.TrimSpace(string(text))
}

// releasedFile exists while the group's unit is released.
func (l *harness) releasedFile(g group) string {
	return filepath.Join(l.lab.Dir(), g.unit()+".released")
}

// checkStopped returns an error if a member still runs a resource that f does not have.
func (l *harness) checkStopped(f *file, members []*machine) error {
	for g := group(1); g <= lastGroup; g++ {
		for _, m := range members {
			if !f.hasUnit(g) && m.unitInstance(g) != "" {
				return fmt.Errorf("%s has left the configuration, and still runs on %s", g.unit(), m.Name())
			}
			if f.groups[g] == "" && m.HasAddress(g.address().Addr()) {
				return fmt.Errorf("%s has left the configuration, and %s still has its address", g.name(), m.Name())
			}
		}
	}
	return nil
}

// release hands the units that f does not have back to the operator.
func (l *harness) release(f *file) error {
	for g := group(1); g <= lastGroup; g++ {
		if f.hasUnit(g) {
			continue
		}
		if err := os.WriteFile(l.releasedFile(g), nil, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// reclaim lets Haven have the units of f. It must be called before a daemon can see that file.
func (l *harness) reclaim(f *file) {
	for g := range f.groups {
		if f.hasUnit(g) {
			_ = os.Remove(l.releasedFile(g)) // most are not released
		}
	}
}

// checkReleased returns an error if a released unit has seen an operation.
func (l *harness) checkReleased() error {
	if text, _ := os.ReadFile(filepath.Join(l.lab.Dir(), touchedFile)); len(text) > 0 {
		return fmt.Errorf("an operation on a released resource: %s", strings.TrimSpace(string(text)))
	}
	return nil
}

// releasedGroups returns the groups that are not in the configuration.
func (l *harness) releasedGroups() (released []group) {
	for g := group(1); g <= lastGroup; g++ {
		if !slices.Contains(l.groups, g) {
			released = append(released, g)
		}
	}
	return released
}

// startReleasedServices starts the services of the released groups outside Haven, as an init system would.
func (l *harness) startReleasedServices(m *machine) error {
	for _, g := range l.releasedGroups() {
		if err := m.exec(l.ctx, "setsid "+g.command(l.lab.Dir())+" </dev/null >/dev/null 2>&1 &"); err != nil {
			return err
		}
		err := l.await(l.watcher.stopwatch(), startTimeout, func() error {
			if !m.runs(g) {
				return fmt.Errorf("the service of %s does not run outside Haven", g.name())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// stopReleasedServices undoes startReleasedServices, so that the next round may add their groups.
func (l *harness) stopReleasedServices(m *machine) {
	for _, g := range l.releasedGroups() {
		_ = m.exec(l.ctx, "pkill -KILL -f "+g.processPattern()) // none matches after a failed audit
	}
}
