package observer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"haven/test/chaos/site"
)

// UnitDir is where Haven looks for the script of a resource.
const UnitDir = "/etc/ha.d/resource.d/"

// UnitScript is the resource script of a unit, which is a service without a port. The file's name is that of the unit.
// Unlike a service of the exec agent, a unit sees every operation, also a probe.
const UnitScript = `#!/bin/sh
unit=${0##*/}
shared=` + site.SharedDir + `
read -r node <` + site.NameFile + `
[ ! -e $shared/$unit.released ] || echo "$1 of $unit on $node" >>$shared/touched

runs() { read -r pid 2>/dev/null </run/$unit.pid && kill -0 $pid 2>/dev/null; }
case $1 in
status)
	while [ -e $shared/$unit.probe-hangs-on-$node ]; do sleep 0.1; done
	if runs; then echo running; else echo stopped; fi ;;
start)
	runs || [ "$(setsid ` + site.Program + ` ` + ServiceCommand + ` $unit 2>/dev/null &)" = ready ] ;;
stop)
	[ ! -e $shared/$unit.hangs-on-$node ] || exec sleep 1000000
	if runs; then kill $pid; fi
	while runs; do sleep 0.005; done
	rm -f /run/$unit.pid ;;
esac
`

// HangStop makes every stop of a unit on that machine hang, until undo is called.
func (o *Observer) HangStop(unit, node string) (undo func() error, err error) {
	return o.createFlag(unit + ".hangs-on-" + node)
}

// HangProbe makes every status of a unit on that machine hang, until undo is called.
func (o *Observer) HangProbe(unit, node string) (undo func() error, err error) {
	return o.createFlag(unit + ".probe-hangs-on-" + node)
}

// createFlag creates a file for which UnitScript looks.
func (o *Observer) createFlag(name string) (remove func() error, err error) {
	file := filepath.Join(o.site.Dir(), name)
	return func() error { return os.RemoveAll(file) }, os.WriteFile(file, nil, 0o644)
}

// Release records that a unit belongs to the operator, so that Haven must not even ask for its status.
func (o *Observer) Release(unit string) error { return os.WriteFile(o.releasedFile(unit), nil, 0o644) }

// Reclaim undoes Release, if it was called.
func (o *Observer) Reclaim(unit string) error { return os.RemoveAll(o.releasedFile(unit)) }

func (o *Observer) releasedFile(unit string) string {
	return filepath.Join(o.site.Dir(), unit+".released")
}

// CheckReleased returns an error if a released unit has ever seen an operation.
func (o *Observer) CheckReleased() error {
	if text, _ := os.ReadFile(filepath.Join(o.site.Dir(), "touched")); len(text) > 0 {
		return fmt.Errorf("an operation on a released resource: %s", strings.TrimSpace(string(text)))
	}
	return nil
}
