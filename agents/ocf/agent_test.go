package ocf

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// fakeRunner answers calls by a function.
type fakeRunner struct {
	run func(ctx context.Context, c process.Command) (process.Output, error)
}

func (f *fakeRunner) Run(ctx context.Context, c process.Command) (process.Output, error) {
	return f.run(ctx, c)
}

func (f *fakeRunner) Spawn(context.Context, process.Command) (int, error) {
	return 0, errors.New("an OCF agent is not spawned")
}

// tree is a tree with the given agents, whose meta-data is dummy's.
func tree(t *testing.T, names ...string) *Tree {
	t.Helper()
	root := t.TempDir()
	for _, n := range names {
		path := filepath.Join(root, "resource.d", strings.ReplaceAll(n, ":", "/"))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return &Tree{Root: root, State: filepath.Join(root, "state"), Runner: &fakeRunner{func(_ context.Context, c process.Command) (process.Output, error) {
		if !slices.Equal(c.Args, []string{"meta-data"}) || !slices.Equal(c.Env, []string{"OCF_ROOT=" + root}) || !c.SeparateStdout {
			t.Errorf("asked with %+v", c)
		}
		return process.Output{Stdout: dummy, All: dummy}, nil
	}}}
}

func find(t *testing.T, tr *Tree, name string) agents.Agent {
	t.Helper()
	a, _, err := tr.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// TestEnvironment pins down everything passed to an agent.
func TestEnvironment(t *testing.T) {
	tr := tree(t, "acme:thing")
	a := find(t, tr, "ocf:acme:thing")
	host, _ := os.Hostname()
	var got process.Command
	runner := &fakeRunner{func(_ context.Context, c process.Command) (process.Output, error) {
		got = c
		return process.Output{}, nil
	}}
	call := &agents.Call{Group: "web", Runner: runner, Resource: config.Resource{
		Name: "db", Agent: "ocf:acme:thing", Args: []string{"config=/etc/a=b"}, Params: map[string]string{"state": "/x y", "OCF_CHECK_LEVEL": "10"},
		MonitorInterval: 15 * time.Second,
	}}
	for _, c := range []struct {
		do      func(context.Context, *agents.Call) agents.Report
		purpose agents.Purpose
		args    string
		more    []string
	}{
		{a.Start, agents.CheckHealth, "start", []string{"OCF_CHECK_LEVEL=0"}},
		{a.Stop, agents.CheckHealth, "stop", []string{"OCF_CHECK_LEVEL=0"}},
		{a.Monitor, agents.CheckHealth, "monitor", []string{"OCF_CHECK_LEVEL=10", "OCF_RESKEY_CRM_meta_interval=15000"}},
		{a.Monitor, agents.CheckIdle, "monitor", []string{"OCF_CHECK_LEVEL=10", "OCF_RESKEY_CRM_meta_interval=15000"}},
		{a.Monitor, agents.Probe, "monitor", []string{"OCF_CHECK_LEVEL=0", "OCF_RESKEY_CRM_meta_interval=0"}},
		{a.Monitor, agents.FindStray, "monitor", []string{"OCF_CHECK_LEVEL=0", "OCF_RESKEY_CRM_meta_interval=0"}},
	} {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		call.Purpose = c.purpose
		c.do(ctx, call)
		cancel()
		// The agent is told the time that is left, in steps of 100 ms.
		const timeout = "OCF_RESKEY_CRM_meta_timeout="
		left := 40000
		for lowest := 39900 - int(time.Since(began).Milliseconds()); left > lowest && !slices.Contains(got.Env, timeout+strconv.Itoa(left)); {
			left -= 100
		}
		want := append([]string{
			"OCF_ROOT=" + tr.Root, "OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1", "OCF_RESOURCE_INSTANCE=db_web",
			"OCF_RESOURCE_TYPE=thing", "OCF_RESOURCE_PROVIDER=acme", "OCF_EXIT_REASON_PREFIX=ocf-exit-reason:",
			"OCF_RESKEY_CRM_meta_name=" + c.args, "OCF_RESKEY_CRM_meta_on_node=" + host, "OCF_RESKEY_CRM_meta_on_node_uuid=" + host,
			timeout + strconv.Itoa(left), "HA_RSCTMP=" + tr.State, "HA_debug=0",
			"OCF_RESKEY_config=/etc/a=b", "OCF_RESKEY_state=/x y",
		}, c.more...)
		slices.Sort(want)
		slices.Sort(got.Env)
		if !slices.Equal(got.Env, want) {
			t.Errorf("%s: environment\n%s\nwant\n%s", c.args, strings.Join(got.Env, "\n"), strings.Join(want, "\n"))
		}
		if got.Path != filepath.Join(tr.Root, "resource.d/acme/thing") || !slices.Equal(got.Args, []string{c.args}) || got.Daemonizes != (c.args == "start") {
			t.Errorf("%s: called as %+v", c.args, got)
		}
	}
	info, err := os.Stat(tr.State)
	if err != nil || info.Mode() != os.ModeDir|os.ModeSticky|0o755 {
		t.Errorf("state directory: %v, %v", info, err)
	}
}

func TestInstanceParameter(t *testing.T) {
	var got process.Command
	runner := &fakeRunner{func(_ context.Context, c process.Command) (process.Output, error) {
		got = c
		return process.Output{}, nil
	}}
	call := &agents.Call{Group: "web", Runner: runner, Resource: config.Resource{
		Name: "db", Agent: "ocf:acme:thing", Params: map[string]string{agents.InstanceParameter: "p_db"}}}
	find(t, tree(t, "acme:thing"), "ocf:acme:thing").Start(t.Context(), call)
	if !slices.Contains(got.Env, "OCF_RESOURCE_INSTANCE=p_db") || slices.Contains(got.Env, "OCF_RESKEY_OCF_RESOURCE_INSTANCE=p_db") {
		t.Errorf("environment: %q", got.Env)
	}
}

func TestExitCodes(t *testing.T) {
	a := find(t, tree(t, "acme:thing"), "ocf:acme:thing")
	const start, probe = 0, 3
	run, stopped, soft, failed, unable := agents.Running, agents.Stopped, agents.Soft, agents.Failed, agents.Unable
	for exit, want := range map[int][4]agents.Outcome{
		0:   {run, stopped, run, run},
		1:   {failed, failed, failed, failed},
		2:   {unable, unable, failed, unable},
		3:   {failed, failed, soft, failed},
		4:   {unable, unable, failed, unable},
		5:   {unable, unable, unable, unable},
		6:   {unable, unable, failed, unable},
		7:   {failed, stopped, stopped, stopped}, // the monitor after the stop returns it too
		8:   {failed, failed, soft, soft},
		9:   {failed, failed, failed, failed},
		10:  {failed, failed, failed, failed},
		127: {failed, failed, failed, failed},
		137: {failed, failed, failed, failed},
		190: {run, failed, soft, soft},
		191: {failed, failed, soft, soft},
	} {
		runner := &fakeRunner{func(context.Context, process.Command) (process.Output, error) {
			return process.Output{Exit: exit, All: "some noise\nocf-exit-reason:first\nocf-exit-reason: the last\nmore noise\n"}, nil
		}}
		c := &agents.Call{Group: "g", Runner: runner, Resource: config.Resource{Name: "r", Agent: "ocf:acme:thing"}}
		for i, do := range []func(context.Context, *agents.Call) agents.Report{a.Start, a.Stop, a.Monitor, a.Monitor} {
			if i == probe {
				c.Purpose = agents.Probe
			}
			r := do(t.Context(), c)
			w := want[i]
			if r.Outcome != w {
				t.Errorf("code %d, %d: %s (%s), want %s", exit, i, r.Outcome, r.Reason, w)
			}
			if (w == failed || w == soft || w == unable) &&
				(!strings.Contains(r.Reason, "the last") || strings.Contains(r.Reason, "noise") || strings.Contains(r.Reason, "first")) {
				t.Errorf("code %d: reason %q", exit, r.Reason)
			}
			if hard := exit == 3; i == start && strings.Contains(r.Reason, "a retry on this node would not help") != hard {
				t.Errorf("code %d: reason %q", exit, r.Reason)
			}
			if i == start && strings.Contains(r.Reason, "on every node") != (exit == 6) {
				t.Errorf("code %d: reason %q", exit, r.Reason)
			}
		}
	}
}

// TestStopSaysNotRunning: 7 is not a valid result of a stop, so it is verified.
func TestStopSaysNotRunning(t *testing.T) {
	a := find(t, tree(t, "acme:thing"), "ocf:acme:thing")
	for exit, want := range map[int]agents.Outcome{7: agents.Stopped, 0: agents.Failed, 1: agents.Failed, 190: agents.Failed, 5: agents.Stopped} {
		runner := &fakeRunner{func(_ context.Context, c process.Command) (process.Output, error) {
			if c.Args[0] == "stop" {
				return process.Output{Exit: 7}, nil
			}
			return process.Output{Exit: exit}, nil
		}}
		r := a.Stop(t.Context(), &agents.Call{Group: "g", Runner: runner, Resource: config.Resource{Name: "r", Agent: "ocf:acme:thing"}})
		if r.Outcome != want {
			t.Errorf("monitor %d after it: %+v, want %s", exit, r, want)
		}
	}
}

func TestKilledCall(t *testing.T) {
	a := find(t, tree(t, "acme:thing"), "ocf:acme:thing")
	cause := errors.New("timed out after 9s")
	runner := &fakeRunner{func(context.Context, process.Command) (process.Output, error) {
		return process.Output{Exit: -1, All: "INFO: waiting for the disk\n"}, cause
	}}
	c := &agents.Call{Group: "g", Runner: runner, Resource: config.Resource{Name: "r", Agent: "ocf:acme:thing"}}
	for _, do := range []func(context.Context, *agents.Call) agents.Report{a.Start, a.Stop, a.Monitor} {
		if r := do(t.Context(), c); r.Outcome != agents.Failed || !strings.Contains(r.Reason, "timed out after 9s: INFO: waiting for the disk") {
			t.Errorf("got %+v", r)
		}
	}
}

func TestInstance(t *testing.T) {
	seen := map[string]string{}
	for _, c := range [][2]string{
		{"web", "db"}, {"we", "b_db"}, {"db", "web"}, {"web_db", "x"}, {"web", "db_x"}, {"web", "ocf:heartbeat:Dummy"},
		{"web", "ocf-heartbeat-Dummy"}, {"10.0.0.3", "10.0.0.3"}, {"ä", "b"}, {"ö", "b"}, {"-", "b"},
	} {
		id := instanceName(&agents.Call{Group: c[0], Resource: config.Resource{Name: c[1]}})
		if other, twice := seen[id]; twice || strings.Trim(id, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") != "" {
			t.Errorf("%v: %q, as %s", c, id, other)
		}
		seen[id] = fmt.Sprint(c)
	}
	if seen["db_web"] == "" {
		t.Errorf("got %v", seen)
	}
}

func TestCheck(t *testing.T) {
	tr := tree(t, "acme:thing", "heartbeat:mysql", "heartbeat:SAPInstance", "heartbeat:apache")
	for _, c := range []struct {
		agent  string
		args   []string
		params map[string]string
		wrong  string
	}{
		{"ocf:acme:thing", []string{"config=/x"}, nil, ""},
		{"ocf:acme:thing", []string{"config=/x", "fake-size=3"}, map[string]string{"OCF_CHECK_LEVEL": "20", "trace_ra": "1"}, ""},
		{"ocf:acme:thing", []string{"configfile=/x"}, nil, ""}, // the older name of config
		{"ocf:acme:thing", nil, nil, `ocf:acme:thing needs the parameter config (Configuration): ocf:acme:thing::config=… in the line`},
		{"ocf:acme:thing", []string{"config="}, nil, "needs the parameter config"},
		{"ocf:acme:thing", []string{"config=/x", "stat=1"}, nil, "has no parameter stat; did you mean state?"},
		{"ocf:acme:thing", []string{"config=/x", "whatever=1"}, nil, "has no parameter whatever; known: state, config"},
		{"ocf:acme:thing", []string{"/x"}, nil, `argument "/x" is not parameter=value, as in ocf:acme:thing::config=/x`},
		{"ocf:acme:thing", []string{"config=2001:db8", "1"}, nil, `a value with :: in it is written in [resources.NAME]`},
		{"ocf:acme:thing", []string{"config=1"}, map[string]string{"config": "2"}, "parameter config is given twice"},
		{"ocf:acme:thing", nil, map[string]string{"con fig": "2"}, `"con fig" is not the name of a parameter`},
		{"ocf:acme:thing", nil, map[string]string{"config": "2\x00"}, `NUL byte`},
		{"ocf:acme:thing", []string{"config=1", "OCF_CHECK_LEVEL=deep"}, nil, `"deep" is not a monitor depth`},
		{"ocf:heartbeat:mysql", []string{"config=1", "rep_mode=async"}, nil, "needs Pacemaker's promotion"},
		{"ocf:heartbeat:SAPInstance", []string{"config=1", "IS_ERS=true"}, nil, "IS_ERS"},
	} {
		r := config.Resource{Name: "x", Agent: c.agent, Args: c.args, Params: c.params}
		a := find(t, tr, c.agent)
		err := a.Check(r)
		if err == nil {
			err = agents.Validate(a, r).Err()
		}
		if c.wrong == "" && err != nil || c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%v %v: got %v, want %q", c.args, c.params, err, c.wrong)
		}
	}
}

// TestOtherVersion: a parameter that this node's copy does not have keeps a
// configuration from coming into force, but no daemon from starting.
func TestOtherVersion(t *testing.T) {
	tr := tree(t, "acme:thing")
	for _, lenient := range []bool{false, true} {
		reg := agents.NewRegistry(agents.Options{OCF: tr, Lenient: lenient})
		for _, c := range []struct {
			args    []string
			warning bool
		}{{[]string{"config=x", "new=1"}, lenient}, {nil, lenient}, {[]string{"/x"}, false}} {
			cfg := config.Cluster{Groups: []config.Group{{Name: "g", Resources: []config.Resource{{Name: "x", Agent: "ocf:acme:thing", Args: c.args}}}}}
			if p := agents.Complete(&cfg, reg); len(p) != 1 || (p[0].Level == problem.Warn) != c.warning {
				t.Errorf("lenient %v, %v: %v", lenient, c.args, p)
			}
		}
	}
}

func TestFind(t *testing.T) {
	tr := tree(t, "acme:thing", "acme:apache", "heartbeat:apache", "heartbeat:galera", "heartbeat:db", "acme:.hidden")
	if err := os.Chmod(filepath.Join(tr.Root, "resource.d/heartbeat/db"), 0o644); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"ocf:acme:thing":       "",
		"ocf:heartbeat:apache": "",
		"ocf:thing":            "named with its provider: ocf:acme:thing",
		"ocf:apache":           "named with its provider: ocf:heartbeat:apache or ocf:acme:apache",
		"ocf:nowhere":          "named with its provider: ocf:heartbeat:nowhere",
		"ocf:":                 "named ocf:PROVIDER:TYPE",
		"ocf:a:b:c":            "named ocf:PROVIDER:TYPE",
		"ocf:..:b":             "named ocf:PROVIDER:TYPE",
		"ocf:acme:../../x":     "named ocf:PROVIDER:TYPE",
		"ocf:acme:.hidden":     "named ocf:PROVIDER:TYPE",
		"ocf:heartbeat:thing":  "not installed on this node: " + tr.Root + "/resource.d/heartbeat/thing does not exist, but ocf:acme:thing",
		"ocf:heartbeat:nfs":    "(Debian: apt install resource-agents)",
		"ocf:heartbeat:db":     "is not executable: chmod +x",
		"ocf:heartbeat:galera": "it cannot work without Pacemaker: " +
			"it starts and promotes instances using Pacemaker's promotion scores and node attributes, which Haven does not have; use ocf:heartbeat:mysql",
		"ocf:linbit:drbd":        "use drbddisk::RESOURCE",
		"ocf:pacemaker:ping":     "use ping = [",
		"ocf:heartbeat:Stateful": "use ocf:heartbeat:Dummy",
	} {
		_, path, err := tr.Find(name)
		if want == "" && (err != nil || path != filepath.Join(tr.Root, "resource.d", strings.ReplaceAll(strings.TrimPrefix(name, "ocf:"), ":", "/"))) ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %s, %v; want %q", name, path, err, want)
		}
		if missing := strings.Contains(want, "not installed on") || strings.Contains(want, "apt install") ||
			strings.Contains(want, "chmod"); errors.Is(err, agents.ErrNotFound) != missing {
			t.Errorf("%s: %v: ErrNotFound is %v", name, err, !missing)
		}
	}
	if got := strings.Join(tr.Names(), " "); got != "ocf:acme:apache ocf:acme:thing ocf:heartbeat:apache" {
		t.Errorf("names: %s", got)
	}
	if got := strings.Join(tr.Suggest("apache"), " "); got != "ocf:heartbeat:apache ocf:acme:apache" {
		t.Errorf("suggested: %s", got)
	}
}

// TestMetadataIsRemembered until the file changes; a query that was only slow is retried.
func TestMetadataIsRemembered(t *testing.T) {
	tr := tree(t, "acme:thing")
	var asked int
	var fail error
	tr.Runner = &fakeRunner{func(context.Context, process.Command) (process.Output, error) {
		asked++
		return process.Output{Stdout: dummy}, fail
	}}
	ask := func(ctx context.Context) error { _, err := tr.Metadata(ctx, "acme", "thing"); return err }
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	fail = context.Canceled
	if ask(ended) == nil || asked != 1 {
		t.Errorf("asked %d times", asked)
	}
	fail = nil
	if first, second := ask(t.Context()), ask(t.Context()); first != nil || second != nil || asked != 2 {
		t.Errorf("asked %d times", asked)
	}
	later := time.Now().Add(time.Hour)
	if err := os.Chtimes(filepath.Join(tr.Root, "resource.d/acme/thing"), later, later); err != nil {
		t.Fatal(err)
	}
	fail = errors.New("broken")
	if first, second := ask(t.Context()), ask(t.Context()); first == nil || second == nil || asked != 3 {
		t.Errorf("asked %d times", asked)
	}
	a := find(t, tr, "ocf:acme:thing")
	if err := agents.Validate(a, config.Resource{Agent: "ocf:acme:thing", Args: []string{"any=thing"}}).Err(); err != nil {
		t.Errorf("without meta-data: %v", err)
	}
	if got := verify(t, a, config.Resource{Agent: "ocf:acme:thing"}); !strings.Contains(got,
		"its parameters cannot be checked: get the meta-data of "+tr.Root) {
		t.Errorf("says %q", got)
	}
}

// TestSilentAgent: an agent that returns no meta-data does not delay every query.
func TestSilentAgent(t *testing.T) {
	tr := tree(t, "acme:thing")
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		tr.Runner = &fakeRunner{func(ctx context.Context, _ process.Command) (process.Output, error) {
			asked++
			<-ctx.Done()
			return process.Output{}, context.Cause(ctx)
		}}
		c := config.Cluster{Groups: []config.Group{{Name: "g", Resources: []config.Resource{{Name: "x", Agent: "ocf:acme:thing"}}}}}
		problems := agents.Complete(&c, agents.NewRegistry(agents.Options{OCF: tr}))
		if len(problems) != 1 || problems[0].Level == problem.Crit || !strings.Contains(problems[0].Headline, "thing: timed out after 10s") || asked != 1 {
			t.Errorf("asked %d times: %v", asked, problems)
		}
		if r := c.Groups[0].Resources[0]; r.StartTimeout != time.Minute {
			t.Errorf("completed to %+v", r)
		}
		time.Sleep(retryAfterError)
		if _, err := tr.Metadata(t.Context(), "acme", "thing"); err == nil || asked != 2 {
			t.Errorf("asked %d times: %v", asked, err)
		}
	})
}

// TestTiming: an agent of the catalog has the same values everywhere.
func TestTiming(t *testing.T) {
	s := time.Second
	tr := tree(t, "acme:thing", "heartbeat:exportfs")
	timing := func(name string) agents.Timing {
		return find(t, tr, name).Metadata(config.Resource{}).Timing
	}
	if got, want := timing("ocf:acme:thing"), (agents.Timing{Start: 60 * s, Stop: 120 * s, Monitor: 45 * s, Interval: 15 * s}); got != want {
		t.Errorf("from meta-data: %+v, want %+v", got, want)
	}
	want := agents.Timing{Start: 60 * s, Stop: 120 * s, Monitor: 20 * s, Interval: 10 * s}
	if got := timing("ocf:heartbeat:exportfs"); got != want {
		t.Errorf("exportfs: %+v, want %+v", got, want)
	}
	if got, ok := tr.Timing("ocf:heartbeat:exportfs"); got != want || !ok {
		t.Errorf("exportfs where it is missing: %+v, %v", got, ok)
	}
	if got, ok := tr.Timing("ocf:acme:other"); got != agents.ScriptTiming || ok {
		t.Errorf("unknown: %+v, %v", got, ok)
	}
	r := config.Resource{Agent: "ocf:heartbeat:exportfs", Args: []string{"config=x"}}
	a := find(t, tr, r.Agent)
	if got := verify(t, a, r); !strings.Contains(got, "node recommends a timeout of 45s for monitor, but the cluster uses 20s") {
		t.Errorf("says %q", got)
	}
	if r.MonitorTimeout = s; verify(t, a, r) != "" {
		t.Errorf("says %q", verify(t, a, r))
	}
}

func verify(t *testing.T, a agents.Agent, r config.Resource) string {
	return strings.Join(agentstest.Warnings(t, a, nil, &config.Group{Resources: []config.Resource{r}}, 0), "\n")
}

// TestLacksUntilMounted: what an agent lacks may be on the file system of an earlier
// resource; then only its start can tell.
func TestLacksUntilMounted(t *testing.T) {
	a := find(t, tree(t, "acme:thing"), "ocf:acme:thing")
	runner := &fakeRunner{func(context.Context, process.Command) (process.Output, error) { return process.Output{Exit: 5}, nil }}
	for _, c := range []struct {
		earlier       config.Resource
		start, probed agents.Outcome
	}{
		{config.Resource{Agent: "IPaddr2", Address: true, Args: []string{"10.0.0.100"}}, agents.Unable, agents.Unable},
		{config.Resource{Agent: "Filesystem", Args: []string{"/dev/sdb1", "/srv"}}, agents.Failed, agents.Stopped},
		{config.Resource{Agent: "mount-it"}, agents.Failed, agents.Stopped},
	} {
		call := &agents.Call{Group: "g", Runner: runner, Earlier: []config.Resource{c.earlier}, Resource: config.Resource{Name: "r", Agent: "ocf:acme:thing"}}
		start := a.Start(t.Context(), call)
		call.Purpose = agents.Probe
		if probed := a.Monitor(t.Context(), call); start.Outcome != c.start || probed.Outcome != c.probed {
			t.Errorf("after %s: start %+v, probe %+v", c.earlier.Agent, start, probed)
		}
	}
}

func TestWrappers(t *testing.T) {
	var names []string
	for name := range wrappers {
		names = append(names, "heartbeat:"+name)
	}
	tr := tree(t, names...)
	for _, c := range []struct {
		word  string
		want  string // the environment
		wrong string
	}{
		{word: "apache", want: ""},
		{word: "apache::/etc/httpd.conf", want: "configfile=/etc/httpd.conf"},
		{word: "apache::a::b", wrong: "apache takes apache[::file], but got 2 arguments"},
		{word: "LVM::vg0", want: "volgrpname=vg0"},
		{word: "LVM", wrong: "LVM takes LVM::group, but got 0 arguments"},
		{word: "portblock::tcp::80,443::block", want: "action=block portno=80,443 protocol=tcp"},
		{word: "portblock::tcp::80", wrong: "2 arguments"},
		{word: "Xinetd::tftp", want: "service=tftp"},
		{word: "SendArp::10.0.0.3/eth0", want: "ip=10.0.0.3 nic=eth0"},
		{word: "SendArp::10.0.0.3", wrong: "takes SendArp::address/interface"},
		{word: "Raid1::/etc/raidtab::/dev/md0", want: "raidconf=/etc/raidtab raiddev=/dev/md0"},
		{word: "AudibleAlarm::n1::n2", want: "nodelist=n1 n2"},
		{word: "WAS::9080", want: "port=9080"},
		{word: "WAS::/x.conf", want: "config=/x.conf"},
		{word: "ids", want: ""},
	} {
		parts := strings.Split(c.word, "::")
		r := config.Resource{Name: parts[0], Agent: parts[0], Args: parts[1:]}
		a, path, err := tr.Wrapped(r.Agent)
		if err != nil || path != filepath.Join(tr.Root, "resource.d/heartbeat", r.Agent) {
			t.Fatalf("%s: %s, %v", c.word, path, err)
		}
		params, err := a.(*Agent).params(r)
		if c.wrong != "" {
			if err == nil || !strings.Contains(err.Error(), c.wrong) {
				t.Errorf("%s: got %v, want %q", c.word, err, c.wrong)
			}
			continue
		}
		var got []string
		for k, v := range params {
			got = append(got, k+"="+v)
		}
		slices.Sort(got)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, %v; want %q", c.word, got, err, c.want)
		}
		if timing := a.Metadata(r).Timing; timing != agents.ScriptTiming {
			t.Errorf("%s: timing %+v is not the script's", c.word, timing)
		}
	}
	if err := find(t, tr, "ocf:heartbeat:apache").Check(config.Resource{Agent: "ocf:heartbeat:apache", Args: []string{"/etc/httpd.conf"}}); err == nil {
		t.Error("written out it takes no bare arguments")
	}
	if a, _, _ := tr.Wrapped("apache"); a.Check(config.Resource{Agent: "apache", Params: map[string]string{"configfile": "x"}}) == nil {
		t.Error("the script takes no params")
	}
	if _, _, err := tr.Wrapped("nginx"); !errors.Is(err, agents.ErrNotFound) {
		t.Errorf("nginx: %v", err)
	}
}

// TestTablesAgree: no agent is both refused and in the catalog, and what is
// recommended instead is not itself refused.
func TestTablesAgree(t *testing.T) {
	if len(catalog()) < 100 {
		t.Errorf("%d agents in the catalog", len(catalog()))
	}
	for name, u := range unsupportedAgents {
		if _, ok := catalog()[name]; ok {
			t.Errorf("%s is in the catalog and is refused", name)
		}
		for _, word := range strings.FieldsFunc(u.alternative, func(r rune) bool { return r == ' ' || r == ',' || r == ';' }) {
			if rest, ok := strings.CutPrefix(word, "ocf:"); ok {
				if _, known := catalog()[rest]; !known || unsupportedAgents[rest].reason != "" {
					t.Errorf("%s: %s is recommended instead", name, word)
				}
			}
		}
	}
	for name := range wrappers {
		if _, ok := catalog()["heartbeat:"+name]; !ok {
			t.Errorf("%s: heartbeat's script calls an agent that is not in the catalog", name)
		}
	}
}
