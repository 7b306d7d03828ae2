package database

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
)

func (f *fake) write(name string) error {
	return os.WriteFile(filepath.Join(f.dirs[0], name), nil, 0o600)
}

// holds checks the files of the data directory, and then those that are aside.
func (f *fake) holds(want ...string) {
	f.t.Helper()
	files, _ := filepath.Glob(f.dirs[0] + "*/*")
	var got []string
	for _, path := range files {
		if got = append(got, filepath.Base(path)); strings.Contains(path, datadir.AsideSuffix) {
			got[len(got)-1] += " aside"
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("files: %q, want %q", got, want)
	}
}

// work plays the job that has been launched. If fill calls runtime.Goexit, the job is killed there.
func (f *fake) work(fill func() error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.fill = fill
		_ = f.runJob()
	}()
	<-done
	f.set(func() { f.jobRuns = false })
}

func (f *fake) beginCopy() {
	f.t.Helper()
	if err := f.agent.Copy(context.Background(), "db"); err != nil {
		f.t.Fatal(err)
	}
}

// reboot ends the daemon, and removes what a boot removes.
func (f *fake) reboot() {
	f.newDaemon(f.agent.Dir)
	for _, kind := range []string{"job", "outcome", "role"} {
		_ = os.Remove(filepath.Join(f.agent.Dir, "fake."+kind))
	}
	f.calls = nil
}

func TestACopyIsResumedAfterAPowerCut(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		_ = f.write("old")
		f.assign(followN2)
		f.beginCopy()
		f.work(func() error { _ = f.write("half"); runtime.Goexit(); return nil })
		f.reboot()
		f.assign(leadAlone)
		f.role = detached // somebody has started it
		f.operate(f.agent.Start, agents.CheckHealth, agents.Failed)
		f.assign(followN2)
		f.did("launch")
		f.work(func() error { return f.write("new") })
		f.pass(time.Second)
		f.holds("new", "old aside")
		if r := f.report(); r.Role != replication.RoleReplica || len(r.DivergedBackups) != 1 {
			f.t.Errorf("%+v", r)
		}
	})
}

func TestAFailedCopyIsNamed(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		_ = f.write("old")
		f.assign(followN2)
		f.beginCopy()
		f.work(func() error { return errors.Join(f.write("half"), errors.New("denied")) })
		f.pass(time.Minute)
		f.did("follow 10.0.0.2; launch; stop")
		f.holds("old aside")
		if r, failure, _ := f.agent.Progress("db"); r.Fix == "" || !r.Empty || !strings.Contains(failure, "denied") {
			f.t.Errorf("%+v, %q", r, failure)
		}

		// Somebody puts older data back: the next copy must not take that for its own.
		_ = f.write("restored")
		_ = os.Chtimes(filepath.Join(f.dirs[0], "restored"), time.Time{}, time.Now().Add(-time.Hour))
		f.beginCopy()
		f.work(func() error { return f.write("new") })
		f.holds("new", "old aside", "restored aside")
	})
}

// The server's user owns the parent of the data directory.
func TestNoLinkIsFollowedAside(t *testing.T) {
	f, other := newFake(t, stopped), t.TempDir()
	_ = f.write("old")
	aside := datadir.NewAsidePath(f.dirs[0])
	if err := errors.Join(os.Chmod(f.agent.Dir, 0o777), os.Symlink(other, aside)); err != nil {
		t.Fatal(err)
	}
	if err := (datadir.Directory{Path: f.dirs[0]}).MoveAside(t.Context(), f, os.Geteuid(), aside); err == nil {
		t.Error("the data was moved")
	}
	f.holds("old")
}

func TestThePrimaryIsNotCopiedOver(t *testing.T) {
	for _, task := range []replication.Task{leadAlone, afterN2, {}} {
		play(t, detached, func(f *fake) {
			f.assign(task)
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			if err := f.agent.Copy(ctx, "db"); err == nil || f.jobRuns {
				f.t.Errorf("%s: %v", task.Duty, err)
			}
		})
	}
}

func TestRewind(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		calls string
		named bool
	}{
		"it works":       {nil, "boot true; follow 10.0.0.2", false},
		"it cannot":      {errors.Join(ErrNeedsCopy, ErrUnchanged), "boot true; follow 10.0.0.2", true},
		"later, perhaps": {ErrUnchanged, "boot true; follow 10.0.0.2; launch", false},
		"half-way":       {errors.New("lost"), "", true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, detached, func(f *fake) {
				f.errs["Follow"] = ErrDiverged
				f.assign(followN2)
				f.work(func() error { return c.err })
				f.did("follow 10.0.0.2; launch; stop")
				if c.err == nil {
					f.set(func() { f.errs["Follow"] = nil })
				}
				f.pass(time.Minute)
				if f.did(c.calls); (f.report().Fix != "") != c.named {
					f.t.Errorf("%+v", f.report())
				}
			})
		})
	}
}

func TestACopyFromALostPrimaryBeginsAgain(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.assign(followN2)
		f.beginCopy()
		f.work(func() error { runtime.Goexit(); return nil })
		f.set(func() { f.jobRuns = true }) // it hangs there
		f.pass(2 * orphanTimeout)
		f.assign(afterN2)
		f.pass(2 * orphanTimeout)
		f.did("follow 10.0.0.2; launch; stop")
		f.assign(followN2)
		f.pass(3 * orphanTimeout)
		f.did("kill the job; launch")
	})
}
