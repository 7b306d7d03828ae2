package systemd

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// Instance describes this node's unit of a service that runs on all nodes. Its times are on CLOCK_MONOTONIC.
type Instance struct {
	State     string // as systemctl words it
	Running   bool   // the unit is active; it may be reloading
	Stopped   bool   // the unit is inactive or has failed
	CanReload bool

	Started  time.Duration // when the last start began
	Reloaded time.Duration // when a reload last ended, if that was after the start and has succeeded; otherwise 0

	// Definition has the files and directories that only a start reads: the unit's files, and its environment files.
	Definition []string
	// DefinitionUnread means that the unit's files have changed since systemd has read them.
	DefinitionUnread bool
}

// Instance returns the state of a unit.
func (u *Units) Instance(ctx context.Context, name string) (Instance, error) {
	unit, err := unitName(name)
	if err != nil {
		return Instance{}, err
	}
	if err := u.checkRunning(); err != nil {
		return Instance{}, err
	}
	t := u.session()
	defer t.close()
	s, err := t.inspect(ctx, unit)
	if err != nil {
		return Instance{}, err
	}

	i := Instance{
		State: s.describe(), Running: s.isUp(), Stopped: s.isIdle(), CanReload: s.CanReload,
		Started: s.StartBegan, Definition: definitionOf(s), DefinitionUnread: s.NeedDaemonReload,
	}
	// systemd keeps no time of a reload, but a reload is what changes the state of a service that stays active.
	if s.Active == "active" && s.Changed > s.Started && s.CanReload && s.ReloadResult == "success" {
		i.Reloaded = s.Changed
	}
	return i, nil
}

// definitionOf returns Instance.Definition. It includes the places where an administrator may yet add files.
func definitionOf(s state) []string {
	const localDir = "/etc/systemd/system"
	names := []string{s.ID}
	if template, _, isInstance := strings.Cut(s.ID, "@"); isInstance {
		names = append(names, template+"@"+path.Ext(s.ID))
	}
	var paths []string
	for _, name := range names {
		paths = append(paths, path.Join(localDir, name), path.Join(localDir, name+".d"))
	}
	paths = append(paths, s.DropIns...)
	return append(paths, s.EnvironmentFiles...)
}

// parseEnvironmentFiles returns the paths in the property EnvironmentFiles, whose rows are a path and a flag.
func parseEnvironmentFiles(p map[string]any) (paths []string) {
	rows, _ := p["EnvironmentFiles"].([][]any)
	for _, row := range rows {
		if len(row) == 0 {
			continue
		}
		if name, ok := row[0].(string); ok {
			paths = append(paths, name)
		}
	}
	return paths
}

// ReloadInstance reloads a unit, and waits for that. runner runs journalctl to explain a failure.
func (u *Units) ReloadInstance(ctx context.Context, name string, runner process.Runner) error {
	return u.runInstanceJob(ctx, name, bus.QueueReload, runner)
}

// RestartInstance restarts a unit, or starts it if it is not running, and waits for that. runner runs journalctl to
// explain a failure.
func (u *Units) RestartInstance(ctx context.Context, name string, runner process.Runner) error {
	return u.runInstanceJob(ctx, name, bus.QueueRestart, runner)
}

// runInstanceJob runs a job with the unit's present files, after which the unit must be active.
func (u *Units) runInstanceJob(ctx context.Context, name string, job jobFunc, runner process.Runner) error {
	unit, err := unitName(name)
	if err != nil {
		return err
	}
	a := &Agent{units: u, unit: unit}
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, unit)
	if err != nil {
		return err
	}
	if s.NeedDaemonReload {
		if err := u.reload(ctx, t); err != nil {
			return err
		}
	}
	t.resetFailed(ctx, unit) // an earlier, faulty deployment may have used up the unit's start limit

	began := time.Now()
	result, err := t.runJob(ctx, unit, job)
	if err != nil && !errors.Is(err, errResultLost) {
		return err
	}
	s, err = t.inspect(ctx, unit)
	if err != nil {
		return err
	}
	reloadFailed := s.ReloadResult != "" && s.ReloadResult != "success"
	switch {
	case !s.isUp():
		return diag.Errorf("%s", a.describeFailure(ctx, runner, a.notRunningReason(s, result), s, began))
	case result == "done", result == "" && !reloadFailed:
		return nil
	}
	return diag.Errorf("%s", diag.Message{
		Cause:  a.notRunningReason(s, result) + ", and it keeps running as before",
		Output: a.journalTail(ctx, runner, began),
	})
}

func (c *connection) QueueReload(ctx context.Context, unit string, done chan<- string) (uint32, error) {
	id, err := c.ReloadUnitContext(ctx, unit, "replace", done)
	return uint32(id), err
}

func (c *connection) QueueRestart(ctx context.Context, unit string, done chan<- string) (uint32, error) {
	id, err := c.RestartUnitContext(ctx, unit, "replace", done)
	return uint32(id), err
}
