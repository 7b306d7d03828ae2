package database

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/problem"
)

func TestAnUnidentifiedServerIsLeftRunning(t *testing.T) {
	for _, refusal := range []error{ErrUnidentified, errors.New("access denied")} {
		play(t, replication.RolePrimary, func(f *fake) {
			t := f.t
			f.errs["Observe"] = refusal
			f.operate(f.agent.Monitor, agents.Probe, agents.Unable)
			f.operate(f.agent.Stop, agents.CheckHealth, agents.Stopped)
			for _, task := range []replication.Task{afterN2, followN2} {
				f.assign(task)
				f.agent.Restart(t.Context(), "db")
				f.pass(time.Minute)
				if r := f.report(); !strings.Contains(r.Error, "cannot identify") {
					t.Errorf("%s: %+v", task.Duty, r)
				}
			}
			if err := f.agent.Copy(t.Context(), "db"); !errors.Is(err, ErrUnidentified) {
				t.Errorf("copy: %v", err)
			}
			if _, err := f.agent.Prepare(t.Context(), twoLinks, &twoLinks.Groups[0]); !errors.Is(err, ErrUnidentified) {
				t.Errorf("prepare: %v", err)
			}
			trial := f.agent.Diagnose(t.Context(), &agents.Call{Resource: resource, Depth: agents.Trial})
			if p, _ := agents.First(trial, unidentified); p.Level != problem.Crit {
				t.Error("the configuration is accepted")
			}
			f.did("")
		})
	}
}

func TestAPrimaryThatBecomesUnidentifiableIsKilledAtItsStop(t *testing.T) {
	play(t, detached, func(f *fake) {
		f.assign(leadAlone)
		f.operate(f.agent.Start, agents.CheckHealth, agents.Running)
		f.newDaemon(f.agent.Dir)
		f.errs["Observe"] = ErrUnidentified
		f.errs["Demote"] = ErrUnidentified
		f.operate(f.agent.Stop, agents.CheckHealth, agents.Stopped)
		f.operated("promote []; demote []; kill")
	})
}

func TestAWipedReplicaIsStoppedAndNeedsACopy(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.assign(followN2)
		f.set(func() {
			f.errs["Observe"] = ErrWiped
			f.errs["Boot"] = ErrNeedsCopy
		})
		f.pass(10 * time.Second)
		f.did("follow 10.0.0.2; kill; boot true")
		if r := f.report(); r.Fix != "haven database copy db" {
			t.Errorf("%+v", r)
		}
	})
}

func TestARefusedCopyChangesNothing(t *testing.T) {
	for name, obstruct := range map[string]func(*fake){
		"by the server": func(f *fake) { f.errs["PlanCopy"] = errors.New("no directory") },
		"no space":      func(f *fake) { f.copySize = 1 << 60 },
	} {
		play(t, replication.RoleReplica, func(f *fake) {
			obstruct(f)
			_ = f.write("old")
			f.assign(followN2)
			f.beginCopy()
			f.work(func() error { return f.write("new") })
			f.pass(time.Minute)
			f.did("follow 10.0.0.2; launch; follow 10.0.0.2")
			f.holds("old")
			if r, failure, _ := f.agent.Progress("db"); r.Error != "" || failure == "" {
				t.Errorf("%s: %+v, %q", name, r, failure)
			}
		})
	}
}

func TestAResumedCopyKeepsTheLayout(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		disk := t.TempDir()
		link := filepath.Join(f.agent.Dir, "link")
		key := filepath.Join(f.dirs[0], "tls", "key")
		err := errors.Join(os.Mkdir(disk+"/wal", 0o700), os.Symlink(disk+"/wal", link), os.WriteFile(link+"/old", nil, 0o600),
			os.Mkdir(filepath.Dir(key), 0o700), os.WriteFile(key, []byte("secret"), 0o640))
		if err != nil {
			t.Fatal(err)
		}
		f.dirs = append(f.dirs, link)
		f.assign(followN2)
		f.beginCopy()
		f.work(func() error { _ = os.WriteFile(link+"/half", nil, 0o600); runtime.Goexit(); return nil })
		f.reboot()
		f.assign(followN2)
		f.work(func() error { return os.WriteFile(link+"/new", nil, 0o600) })
		f.pass(time.Second)

		files, _ := filepath.Glob(disk + "/*/*")
		if len(files) != 2 || files[0] != disk+"/wal/new" || !strings.HasSuffix(files[1], "/old") {
			t.Errorf("the other disk has %q", files)
		}
		if text, err := os.ReadFile(key); string(text) != "secret" {
			t.Errorf("the key is %q: %v", text, err)
		}
		if r := f.report(); len(r.DivergedBackups) != 2 {
			t.Errorf("%+v", r)
		}
	})
}
