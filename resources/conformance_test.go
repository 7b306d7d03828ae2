package resources_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/ocf"
	"haven/agents/script"
	"haven/agents/standard"
	"haven/config"
	"haven/internal/process"
	"haven/resources"
)

// conformingOCF keeps the contract. FAULT comes first, and may replace an action.
const conformingOCF = `#!/bin/sh
echo $1 >>DIR/calls
case $1 in
FAULT
meta-data) echo '<resource-agent name="svc"><actions><action name="start" timeout="5"/><action name="stop" timeout="5"/>
	<action name="monitor" timeout="5"/><action name="meta-data" timeout="5"/></actions></resource-agent>' ;;
start) touch DIR/up ;;
stop) rm -f DIR/up ;;
monitor) [ -e DIR/up ] || exit 7 ;;
*) exit 3 ;;
esac
`

// ocfAgent installs conformingOCF with a fault.
func (b *fixture) ocfAgent(fault string) (*agents.Registry, config.Resource) {
	dir := filepath.Join(b.dir, "resource.d/acme")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		b.t.Fatal(err)
	}
	b.put(dir, "svc", strings.Replace(conformingOCF, "FAULT", fault, 1))
	tree := &ocf.Tree{Root: b.dir, State: b.dir, Runner: resources.Programs{}}
	reg := agents.NewRegistry(agents.Options{OCF: tree, Script: new(script.Scripts).New})
	return reg, config.Resource{Name: "svc", Agent: "ocf:acme:svc"}
}

func violations(steps []resources.ConformanceStep) string {
	var all strings.Builder
	for _, step := range steps {
		for _, v := range step.Violations {
			all.WriteString(step.Name + ": " + v + "\n")
		}
	}
	return all.String()
}

// wantClean checks that the resource is stopped, and that the processes which its agent has listed are gone.
func (b *fixture) wantClean() {
	b.t.Helper()
	if _, err := os.Stat(filepath.Join(b.dir, "up")); err == nil {
		b.t.Error("the resource is still running")
	}
	for _, text := range b.lines("pids") {
		pid, _ := strconv.Atoi(text)
		if p, err := process.Read(pid); err == nil && !p.Exited() {
			b.t.Errorf("%v is still running", p)
		}
	}
}

func TestConformanceOfOCFAgents(t *testing.T) {
	const daemon = "sleep 600 >/dev/null 2>&1 & echo $! >>DIR/pids"
	for _, c := range []struct{ name, fault, want string }{
		{"good", "", ""},
		{"second start fails", "start) [ -e DIR/up ] && exit 1; touch DIR/up ;;", "start when running: start ocf:acme:svc"},
		{"second stop fails", "stop) rm DIR/up ;;", "stop when stopped: stop ocf:acme:svc"},
		{"stop exits with 7", "stop) rm DIR/up || exit 7 ;;", "the stop of a stopped resource must exit with 0"},
		{"probe fails", "monitor) exit 1 ;;", "probe before the start: probe ocf:acme:svc"},
		{"start does nothing", "start) ;;", "monitor when running: it reports stopped instead of running"},
		{"stop lies", "monitor) grep -q start DIR/calls || exit 7 ;;", "probe after the stop: it reports running instead of stopped"},
		{"no monitor when running", "monitor) [ -e DIR/up ] && exit 8; exit 7 ;;", "running resource must exit with 0"},
		{"unknown action succeeds", "no-such-action) ;;", "an unknown action must exit with 3"},
		{"validation fails", "validate-all) exit 6 ;;", "validate-all must exit with 0"},
		{"garbage meta-data", "meta-data) echo hello ;;", "get the meta-data"},
		{"incomplete meta-data", `meta-data) echo '<resource-agent><actions><action name="start"/></actions></resource-agent>' ;;`,
			"must list the action start, with a timeout"},
		{"start hangs", "start) touch DIR/up; " + daemon + "; wait ;;", "start: timed out after 3s"},
		{"daemon survives the stop", "start) touch DIR/up; setsid " + daemon + " ;;", "leftovers: processes were still running"},
		{"monitor leaves a process", "monitor) [ -e DIR/pids ] || { " + daemon + "; }; [ -e DIR/up ] || exit 7 ;;", "it has left processes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			reg, r := b.ocfAgent(c.fault)
			if c.name == "start hangs" {
				r.StartTimeout = 3 * time.Second
			}
			steps, err := resources.CheckConformance(t.Context(), reg, &config.Cluster{}, r)
			got := violations(steps)
			if err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %v and\n%swant %q", err, got, c.want)
			}
			if c.name == "probe fails" && slices.Contains(b.lines("calls"), "stop") {
				t.Error("a resource that may be running was stopped")
			}
			b.wantClean()
		})
	}
}

func TestConformanceOfScripts(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"good", wellBehaved, ""},
		{"second start fails", strings.Replace(wellBehaved, "touch DIR/up", "[ ! -e DIR/up ] && touch DIR/up", 1), "must succeed"},
		{"no status", "#!/bin/sh\n[ $1 = status ] && echo usage\nexit 0\n", "cannot tell whether"},
	} {
		b := newFixture(t)
		steps, err := resources.CheckConformance(t.Context(), b.registry(), &config.Cluster{}, b.script("svc", c.text))
		got := violations(steps)
		if err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %v and\n%swant %q", c.name, err, got, c.want)
		}
		b.wantClean()
	}
}

func TestConformanceCleansUpWhenCancelled(t *testing.T) {
	b := newFixture(t)
	reg, r := b.ocfAgent("start) touch DIR/up; echo $$ >DIR/pids; exec sleep 600 ;;")
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for len(b.lines("pids")) == 0 && process.Pause(ctx, 10*time.Millisecond) == nil {
		}
		cancel()
	}()
	if _, err := resources.CheckConformance(ctx, reg, &config.Cluster{}, r); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	b.wantClean()
}

func TestConformanceLeavesARunningResourceAlone(t *testing.T) {
	for _, fault := range []string{"monitor) ;;", "monitor) exit 190 ;;"} {
		b := newFixture(t)
		reg, r := b.ocfAgent(fault)
		_, err := resources.CheckConformance(t.Context(), reg, &config.Cluster{}, r)
		if calls := b.lines("calls"); !errors.Is(err, resources.ErrInUse) || slices.Contains(calls, "stop") {
			t.Errorf("%s: got %v after %v", fault, err, calls)
		}
	}
}

// The cluster's resources may be running on another node, where no probe sees them.
func TestConformanceRefusesTheClustersResources(t *testing.T) {
	b := newFixture(t)
	b.script("svc", wellBehaved)
	b.put(b.init, "daemon", wellBehaved)
	reg := standard.New(standard.Options{Dir: b.dir, ResourceDirs: []string{b.scripts}, InitDir: b.init})
	cluster := &config.Cluster{Groups: []config.Group{{Name: "web", Resources: []config.Resource{
		{Name: "vip", Agent: "IPaddr2", Args: []string{"192.0.2.1/24"}},
		{Name: "svc", Agent: "svc", Args: []string{"a", "b"}},
		{Name: "daemon", Agent: "daemon"},
		{Name: "disk", Agent: "ocf:heartbeat:Filesystem", Params: map[string]string{"device": "/dev/sdx"}, Exclusive: true},
	}}}}
	cluster.Nodes = []config.Node{{Name: "n2", Addresses: []string{"192.0.2.12"}}}
	alias := filepath.Join(t.TempDir(), "by-id")
	if err := os.Symlink("/dev/sdx", alias); err != nil {
		t.Fatal(err)
	}
	for _, r := range []config.Resource{
		{Agent: "IPaddr2", Params: map[string]string{"ip": "192.0.2.1"}},
		{Agent: "IPaddr2", Args: []string{"192.0.2.12/24"}},
		{Agent: "ocf:heartbeat:IPaddr2", Params: map[string]string{"ip": "192.0.2.12"}},
		{Agent: "svc", Args: []string{alias}},
		{Agent: "svc", Args: []string{"a"}},
		{Agent: "realserver", Args: []string{"192.0.2.1"}},
		{Agent: "svc"},
		{Agent: "lsb:daemon"},
		{Agent: "Filesystem", Args: []string{"/dev/sdx", "/mnt/x", "ext4"}},
	} {
		if _, err := resources.CheckConformance(t.Context(), reg, cluster, r); !errors.Is(err, resources.ErrInUse) {
			t.Errorf("%+v: got %v", r, err)
		}
	}
	if calls := b.lines("calls"); len(calls) > 0 {
		t.Errorf("the agents were called: %v", calls)
	}
	spare := config.Resource{Name: "svc", Agent: "svc", Args: []string{"c"}}
	if _, err := resources.CheckConformance(t.Context(), reg, cluster, spare); err != nil {
		t.Error(err)
	}
}
