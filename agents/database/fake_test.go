package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/database/internal/datadir"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/process"
)

// fake is a server on n1, and its unit.
type fake struct {
	volatile Volatile
	sync.Mutex
	role     replication.Role
	pid      int
	silent   bool             // it answers nothing
	errs     map[string]error // by method
	hangs    map[string]bool
	position uint64
	replicas []Replica
	settings []Setting
	dirs     []string
	deadDisk chan struct{} // a disk check waits for it
	calls    []string      // those that change something
	reports  []replication.Report
	jobRuns  bool
	copySize uint64       // of each directory
	fill     func() error // is the work of Copy and Rewind

	committedAlone bool
	upgrading      bool // its package is being upgraded

	lingersUntil time.Time // until then, a process of the unit outlives the stopped server

	disk        fakeDisk
	inspection  Inspection
	commits     *Commits // nil: they wait as the last WaitFor has said
	synchronous bool
	applier     *Applier // nil: it cannot tell

	t     *testing.T
	agent *Agent
	index uint64
}

var resource = config.Resource{Name: "db", Agent: config.DatabaseAgent, Args: []string{"fake"}, Replication: config.Synchronous}

var twoLinks = &config.Cluster{
	Nodes:  []config.Node{{Name: "n1", Addresses: []string{"10.0.0.1", "10.1.0.1"}}, {Name: "n2", Addresses: []string{"10.0.0.2", "10.1.0.2"}}},
	Groups: []config.Group{{Name: "db", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{resource}}},
}

func newFake(t *testing.T, role replication.Role) *fake {
	dir := t.TempDir()
	f := &fake{t: t, role: role, pid: os.Getpid(), errs: map[string]error{}, hangs: map[string]bool{}, dirs: []string{filepath.Join(dir, "data")}}
	if err := os.Mkdir(f.dirs[0], 0o700); err != nil {
		t.Fatal(err)
	}
	f.newDaemon(dir)
	t.Cleanup(func() { f.agent.Close() })
	return f
}

func (f *fake) newAgent(dir string) *Agent {
	open := func(Instance) Server { return f }
	return &Agent{
		Node: "n1", Dir: dir, Runner: f, writer: &f.disk,
		Dialects: map[string]Dialect{"fake": {Units: []string{"fake*"}, Open: open}},
		Unit: func(name string) (Unit, error) {
			return fakeUnit{f, strings.HasPrefix(name, "haven-")}, nil
		},
	}
}

func (f *fake) newDaemon(dir string) {
	if f.agent != nil {
		f.agent.Close()
	}
	f.agent = f.newAgent(dir)
	f.agent.Attach(Host{
		StateDir: dir, Secret: func(string) []byte { return make([]byte, 32) }, LinkUp: func(string) bool { return true },
		Introduce: func(context.Context, string, string) (string, error) { return "", errors.New("no response") },
		Report:    func(_ string, r replication.Report) { f.set(func() { f.reports = append(f.reports, r) }) },
	})
	f.agent.Configure(twoLinks)
}

// play runs a test on a clock that stands still while anything works.
func play(t *testing.T, role replication.Role, test func(*fake)) {
	synctest.Test(t, func(t *testing.T) { test(newFake(t, role)) })
}

func (f *fake) set(change func()) {
	f.Lock()
	defer f.Unlock()
	change()
}

func (f *fake) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fake) assign(task replication.Task) {
	f.index++
	task.Index = f.index
	f.agent.Assign("db", resource, task)
	synctest.Wait()
}

func (f *fake) report() (r replication.Report) {
	f.set(func() { r = f.reports[len(f.reports)-1] })
	return r
}

// did checks the calls since the last check. A call that is repeated counts once.
func (f *fake) did(want string) {
	f.t.Helper()
	f.Lock()
	defer f.Unlock()
	if got := strings.Join(slices.Compact(f.calls), "; "); got != want {
		f.t.Errorf("calls: %q, want %q", got, want)
	}
	f.calls = nil
}

// operated is did without the calls of WaitFor: while the server may lead, its reconciler gets steps in between the operations, or not.
func (f *fake) operated(want string) {
	f.t.Helper()
	f.set(func() {
		f.calls = slices.DeleteFunc(f.calls, func(call string) bool { return strings.HasPrefix(call, "wait for") })
	})
	f.did(want)
}

func (f *fake) operate(operation func(context.Context, *agents.Call) agents.Report, purpose agents.Purpose, want agents.Outcome) time.Duration {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	began := time.Now()
	if r := operation(ctx, &agents.Call{Group: "db", Resource: resource, Purpose: purpose, Uncontested: true}); r.Outcome != want {
		f.t.Errorf("got %+v, want %s", r, want)
	}
	return time.Since(began)
}

func (f *fake) runJob() error {
	return f.newAgent("").RunJob(context.Background(), filepath.Join(f.agent.Dir, "fake.job"), slog.New(slog.DiscardHandler))
}

// call notes a call, unless note is empty, and gives the server a new role if it succeeds.
func (f *fake) call(ctx context.Context, method, note string, role replication.Role) error {
	f.Lock()
	defer f.Unlock()
	if note != "" {
		f.calls = append(f.calls, note)
	}
	if f.silent || f.hangs[method] {
		f.Unlock()
		<-ctx.Done()
		f.Lock()
		return ctx.Err()
	}
	if f.role == replication.RoleStopped && method != "Boot" {
		return errors.New("connection refused")
	}
	if f.errs[method] == nil && role != "" {
		f.role = role
	}
	return f.errs[method]
}

func (f *fake) Observe(ctx context.Context) (s State, err error) {
	err = f.call(ctx, "Observe", "", "")
	f.set(func() { s = State{Engine: "Fake 1", Role: f.role, Identity: "one"} })
	return s, err
}

var errSQL = errors.New("permission denied")

func (f *fake) IsLastingError(err error) bool { return errors.Is(err, errSQL) }

func (f *fake) Boot(ctx context.Context, options BootOptions) error {
	call := fmt.Sprint("boot ", options.Superseded)
	if options.KeepData {
		call += " with all data"
	}
	return f.call(ctx, "Boot", call, replication.RoleDetached)
}

func (f *fake) MayHaveCommittedAlone(context.Context) (alone bool, err error) {
	f.set(func() { alone, err = f.committedAlone, f.errs["MayHaveCommittedAlone"] })
	return alone, err
}

func (f *fake) Detach(ctx context.Context, _ bool) (replication.Position, error) {
	return replication.Position{Known: true, Offset: 7}, f.call(ctx, "Detach", "detach", replication.RoleDetached)
}

func (f *fake) Promote(ctx context.Context, p Promotion) error {
	if err := f.call(ctx, "Replay", "", ""); err != nil {
		return err
	}
	if err := p.Commit(); err != nil {
		return err
	}
	return f.call(ctx, "Promote", fmt.Sprint("promote ", p.WaitFor), replication.RolePrimary)
}

func (f *fake) Volatile(context.Context) (v Volatile, _ error) {
	f.set(func() { v = f.volatile })
	return v, nil
}

func (f *fake) WaitFor(ctx context.Context, nodes []string) error {
	err := f.call(ctx, "WaitFor", fmt.Sprint("wait for ", nodes), "")
	if err == nil {
		f.set(func() { f.synchronous = len(nodes) > 0 })
	}
	return err
}

func (f *fake) Commits(ctx context.Context) (c Commits, err error) {
	err = f.call(ctx, "Commits", "", "")
	f.set(func() { c = *cmp.Or(f.commits, &Commits{Synchronous: f.synchronous}) })
	return c, err
}

func (f *fake) Replicas(ctx context.Context) (position uint64, replicas []Replica, err error) {
	err = f.call(ctx, "Replicas", "", "")
	f.set(func() { position, replicas = f.position, f.replicas })
	return position, replicas, err
}

func (f *fake) Demote(ctx context.Context, drain []string) error {
	return f.call(ctx, "Demote", fmt.Sprint("demote ", drain), replication.RoleDetached)
}

func (f *fake) Follow(ctx context.Context, p Peer) error {
	return f.call(ctx, "Follow", fmt.Sprint("follow ", p.Addresses[0]), replication.RoleReplica)
}

func (f *fake) Rewind(context.Context, Peer, string, Progress) error { return f.fill() }

func (f *fake) Copy(_ context.Context, _ Peer, plan datadir.CopyPlan, _ Progress) error {
	if err := f.fill(); err != nil {
		return err
	}
	return plan.RestoreKept()
}

func (f *fake) PlanCopy(context.Context, Peer) (plan datadir.CopyPlan, err error) {
	plan.Owner = os.Geteuid()
	for _, dir := range f.dirs {
		plan.Add(dir, f.copySize)
	}
	plan.Keep, err = plan.ReadKept(f.dirs[0], []string{filepath.Join(f.dirs[0], "tls", "key")})
	return plan, errors.Join(err, f.errs["PlanCopy"])
}

func (f *fake) Directories(context.Context) ([]string, error) {
	if f.deadDisk != nil {
		<-f.deadDisk
	}
	return f.dirs, nil
}

func (f *fake) Settings(context.Context) ([]Setting, error) {
	f.Lock()
	defer f.Unlock()
	return slices.DeleteFunc(slices.Clone(f.settings), func(s Setting) bool {
		text, _ := os.ReadFile(s.File)
		return s.Line != "" && slices.Contains(strings.Split(string(text), "\n"), s.Line)
	}), nil
}

func (f *fake) Inspect(ctx context.Context) (i Inspection, err error) {
	err = f.call(ctx, "Inspect", "", "")
	f.set(func() { i = f.inspection })
	return i, err
}

func (f *fake) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{}, nil
}

type fakeUnit struct {
	f   *fake
	job bool
}

func (u fakeUnit) Start(context.Context, ...string) error     { return nil }
func (u fakeUnit) MissingPrerequisite(context.Context) string { return "" }
func (u fakeUnit) Enabled(context.Context) (bool, error)      { return false, nil }
func (u fakeUnit) StartCommand() (systemd.Command, error)     { return systemd.Command{}, nil }
func (u fakeUnit) RefreshCommand()                            {}
func (u fakeUnit) Prepare(context.Context) error              { return nil }
func (u fakeUnit) Release(context.Context) error              { return nil }
func (u fakeUnit) Stop(context.Context) error                 { return u.end("stop") }
func (u fakeUnit) Kill(context.Context) error                 { return u.end("kill") }

func (u fakeUnit) AwaitsPackage(context.Context) (awaits bool) {
	u.f.set(func() { awaits = u.f.upgrading })
	return awaits
}

func (u fakeUnit) end(how string) (err error) {
	u.f.set(func() {
		if u.f.jobRuns = u.f.jobRuns && !u.job; u.job {
			u.f.calls = append(u.f.calls, how+" the job")
		} else if u.f.calls, err = append(u.f.calls, how), u.f.errs[how]; err == nil {
			u.f.role, u.f.silent = replication.RoleStopped, false
		}
	})
	return err
}

func (u fakeUnit) PID(ctx context.Context) (int, error) {
	p, err := u.Processes(ctx)
	return p.Any, err
}

func (u fakeUnit) Processes(context.Context) (p systemd.Processes, err error) {
	u.f.set(func() {
		if u.job && u.f.jobRuns || !u.job && u.f.role != replication.RoleStopped {
			p = systemd.Processes{Main: u.f.pid, Any: u.f.pid}
		} else if !u.job && time.Now().Before(u.f.lingersUntil) {
			p = systemd.Processes{Any: u.f.pid}
		}
	})
	return p, nil
}

func (u fakeUnit) Launch(context.Context, string, ...string) error {
	u.f.set(func() { u.f.calls, u.f.jobRuns = append(u.f.calls, "launch"), true })
	return nil
}
