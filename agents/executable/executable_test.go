package executable

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
	"haven/test/support/machine"
)

// puppet answers as its parameters say.
type puppet struct {
	storage     bool
	noRehearsal bool
	observe     func(context.Context, *agents.Call)
}

func (p puppet) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name: "puppet", Summary: "<a> & \"b\"\x00", Exclusive: p.storage, NoRehearsal: p.noRehearsal,
		Params: []agents.Param{{Name: "outcome", Required: true}, {Name: "missing", Default: "<"}},
		Timing: agents.Timing{Start: time.Minute, Stop: 1500 * time.Millisecond},
	}
}

func (puppet) Check(r config.Resource) error {
	if r.Params["outcome"] == "invalid" {
		return errors.New("it is invalid")
	}
	return nil
}

func (p puppet) Start(ctx context.Context, c *agents.Call) agents.Report { return p.Monitor(ctx, c) }
func (p puppet) Stop(ctx context.Context, c *agents.Call) agents.Report  { return p.Monitor(ctx, c) }

func (p puppet) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	if p.observe != nil {
		p.observe(ctx, c)
	}
	return agents.Reportf(agents.Outcome(c.Resource.Params["outcome"]), "two\nlines")
}

func (puppet) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	return agents.Finding(agents.MissingPrerequisite, c.Resource.Params["missing"])
}

// replica is a puppet with a copy of data.
type replica struct{ puppet }

func (replica) CopyState(context.Context, *agents.Call) agents.CopyState {
	return agents.CopyState{Rank: 3, Unfit: "old", PeerUpToDate: true}
}

// invoke runs "ACTION NAME=VALUE…", in which a lowercase NAME is a parameter.
func invoke(t *testing.T, a agents.Agent, line string) (code int, output string) {
	words := strings.Fields(line)
	env := map[string]string{}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		if !strings.HasPrefix(name, "OCF_") {
			name = "OCF_RESKEY_" + name
		}
		env[name] = value
	}
	var out strings.Builder
	x := &invocation{agent: a, getenv: func(name string) string { return env[name] }, stdout: &out, stderr: &out}
	return x.run(t.Context(), words[:1]), out.String()
}

func TestExitCodes(t *testing.T) {
	panics := puppet{observe: func(context.Context, *agents.Call) { panic("oops") }}
	for _, c := range []struct {
		agent  agents.Agent
		line   string
		code   int
		output string
	}{
		{puppet{}, "start outcome=running", 0, ""},
		{puppet{}, "start outcome=unmonitored", 0, ""},
		{puppet{}, "start outcome=stopped", 1, "ocf-exit-reason:two lines\n"},
		{puppet{}, "start outcome=unable", 5, ""},
		{puppet{}, "start outcome=running missing=disk", 5, "ocf-exit-reason:disk\n"},
		{puppet{}, "start outcome=invalid OCF_EXIT_REASON_PREFIX=why:", 6, "why:it is invalid\n"},
		{puppet{}, "start", 6, "outcome is required"},
		{puppet{}, "stop outcome=stopped missing=disk", 0, ""},
		{puppet{}, "stop outcome=running", 1, ""},
		{puppet{}, "stop outcome=unfinished", 1, ""},
		{puppet{}, "stop outcome=invalid", 0, ""},
		{puppet{storage: true}, "stop outcome=invalid", 6, ""},
		{puppet{}, "monitor outcome=running missing=disk", 0, ""},
		{puppet{}, "monitor outcome=stopped", 7, ""},
		{puppet{}, "monitor outcome=soft", 190, "two lines"},
		{puppet{}, "monitor outcome=nonsense", 1, ""},
		{puppet{}, "monitor outcome=invalid CRM_meta_interval=0", 7, ""},
		{puppet{}, "monitor outcome=invalid CRM_meta_interval=10000", 6, ""},
		{puppet{storage: true}, "monitor outcome=invalid", 6, ""},
		{panics, "monitor outcome=running", 1, "ocf-exit-reason:the agent panicked: oops"},
		{puppet{}, "validate-all outcome=running missing=disk", 0, ""},
		{puppet{}, "validate-all outcome=running missing=disk OCF_CHECK_LEVEL=10", 5, ""},
		{puppet{}, "validate-all outcome=invalid", 6, ""},
		{puppet{}, "promote", 3, ""},
		{puppet{}, "diagnose outcome=running missing=disk", 0, "missing problem disk\n"},
		{puppet{}, "diagnose outcome=invalid", 0, "invalid problem it is invalid\n"},
		{puppet{}, "copy-state outcome=running", 3, ""},
		{replica{}, "copy-state outcome=running", 0, "3 unfit in-sync\n"},
		{replica{puppet{storage: true}}, "meta-data", 0, "<?haven diagnose storage copy-state?>"},
		{puppet{}, "meta-data", 0, "<?haven diagnose?>"},
		{puppet{noRehearsal: true}, "meta-data", 0, "<?haven diagnose no-rehearsal?>"},
		{puppet{}, "meta-data", 0, `<action name="stop" timeout="2s"/>`},
	} {
		if code, output := invoke(t, c.agent, c.line); code != c.code || !strings.Contains(output, c.output) {
			t.Errorf("%s: got %d, %q; want %d, %q", c.line, code, output, c.code, c.output)
		}
	}
}

func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			line    string
			probe   bool
			timeout time.Duration
		}{
			{"start outcome=running crm_feature_set=3", false, 58 * time.Second},
			{"start outcome=running CRM_meta_timeout=5000", false, 4500 * time.Millisecond},
			{"monitor outcome=running CRM_meta_timeout=soon", true, 18 * time.Second},
			{"monitor outcome=running CRM_meta_interval=1000", false, 18 * time.Second},
		} {
			invoke(t, puppet{observe: func(ctx context.Context, call *agents.Call) {
				if timeout := process.Remaining(ctx); (call.Purpose == agents.Probe) != c.probe || timeout != c.timeout || len(call.Resource.Params) != 1 {
					t.Errorf("%s: got %v, %+v", c.line, timeout, call)
				}
			}}, c.line)
		}
	})
}

func TestMetadataIsValid(t *testing.T) {
	const dir = "/usr/share/resource-agents/"
	machine.Need(t, "xmllint", "/usr/sbin/ocf-tester")
	for _, args := range [][]string{{"--valid"}, {"--relaxng", "metadata.rng"}} {
		cmd := exec.CommandContext(t.Context(), "xmllint", append(args, "--noout", "-")...)
		cmd.Dir = dir
		cmd.Stdin = strings.NewReader(metadata(replica{puppet{storage: true}}))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}

func shell(script string) agents.Command {
	return agents.Command{Path: "/bin/sh", Args: []string{"-c", script}}
}

func TestRun(t *testing.T) {
	t.Setenv("OCF_RESKEY_password", "secret")
	r := newRunner(t.TempDir(), "x")
	c := shell("cat; echo $A$OCF_RESKEY_password >&2; exit 3")
	c.Stdin = "in\n"
	c.Env = []string{"A=a"}
	c.SeparateStdout = true
	if out, err := r.Run(t.Context(), c); err != nil || out != (agents.Output{Exit: 3, Stdout: "in\n", All: "in\na\n"}) {
		t.Errorf("got %+v, %v", out, err)
	}

	c = shell("seq 100000; kill -9 $$")
	c.Daemonizes = true
	out, err := r.Run(t.Context(), c)
	if err != nil || !out.Killed || out.Exit != 137 || len(out.All) != 2*outputLimit || !strings.HasSuffix(out.All, "\n100000\n") {
		t.Errorf("got %d, %d bytes, %v", out.Exit, len(out.All), err)
	}
	if _, err := r.Run(t.Context(), agents.Command{Path: "/no/such"}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func TestRunKillsEverythingWhenTheContextEnds(t *testing.T) {
	dir := t.TempDir()
	r := newRunner(dir, "x")
	c := shell("exec sleep 600")
	c.Log = filepath.Join(dir, "log")
	spawned, err := r.Spawn(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for process.Pause(ctx, 10*time.Millisecond) == nil {
			if _, err := os.Stat(dir + "/ready"); err == nil {
				cancel()
			}
		}
	}()
	out, err := r.Run(ctx, shell("setsid sleep 600 & echo $!; touch "+dir+"/ready; wait"))
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	child, _ := strconv.Atoi(strings.TrimSpace(out.All))
	for _, pid := range []int{spawned, child} {
		if p, err := process.Read(pid); pid == 0 || err == nil && !p.Exited() {
			t.Errorf("process %d is still running", pid)
		}
	}
}
