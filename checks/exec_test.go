package checks

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// programs is a fake program runner.
type programs func(ctx context.Context, c process.Command) (process.Output, error)

func (p programs) Run(ctx context.Context, c process.Command) (process.Output, error) {
	return p(ctx, c)
}

func runExec(t *testing.T, target Target, play programs) Result {
	t.Helper()
	p, err := Prepare(target, Options{Programs: play})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	return p.Probe(ctx)
}

func TestExecCalls(t *testing.T) {
	virtual := config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}
	mark := config.Virtual{Mark: 7}
	server := netip.MustParseAddrPort("10.0.0.1:8080")
	for _, test := range []struct {
		name    string
		virtual config.Virtual
		check   config.HealthCheck
		want    process.Command
	}{
		{"plain", virtual, config.HealthCheck{Command: []string{"/usr/bin/check", "-v"}, Timeout: 1500 * time.Millisecond},
			process.Command{Args: []string{"-v"}, User: "nobody", Env: []string{
				"HAVEN_SERVER_ADDRESS=10.0.0.1", "HAVEN_SERVER_PORT=8080", "HAVEN_TIMEOUT=1.5",
				"HAVEN_VIRTUAL_ADDRESS=10.0.0.100", "HAVEN_VIRTUAL_PORT=80", "HAVEN_VIRTUAL_PROTOCOL=tcp"}}},
		{"plain of a mark", mark, config.HealthCheck{Command: []string{"/usr/bin/check"}, Convention: config.ConventionPlain, User: "www"},
			process.Command{User: "www", Env: []string{
				"HAVEN_SERVER_ADDRESS=10.0.0.1", "HAVEN_SERVER_PORT=8080", "HAVEN_TIMEOUT=0", "HAVEN_VIRTUAL_MARK=7"}}},
		{"ldirectord", virtual, config.HealthCheck{Command: []string{"/usr/bin/check", "-v"}, Convention: config.ConventionLdirectord},
			process.Command{User: "nobody", Args: []string{"-v", "10.0.0.100", "80", "10.0.0.1", "8080"}}},
		{"ldirectord of a mark", mark, config.HealthCheck{Command: []string{"/usr/bin/check"},
			Convention: config.ConventionLdirectord, Port: 81, Address: netip.MustParseAddr("10.0.0.2")},
			process.Command{User: "nobody", Args: []string{"7", "0", "10.0.0.2", "81"}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			test.check.Type = config.CheckExec
			wantResult(t, runExec(t, Target{Server: server, Virtual: test.virtual, Check: test.check},
				func(_ context.Context, c process.Command) (process.Output, error) {
					if c.Path != "/usr/bin/check" || c.User != test.want.User || !slices.Equal(c.Args, test.want.Args) || !slices.Equal(c.Env, test.want.Env) {
						t.Errorf("called %+v, want %+v", c, test.want)
					}
					return process.Output{}, nil
				}), "")
		})
	}
}

func TestExecResults(t *testing.T) {
	for _, test := range []struct {
		convention string
		out        process.Output
		want       Result
	}{
		{"", process.Output{}, passed()},
		{"", process.Output{Exit: 1, All: "no\nroom\n"}, failed("check exited with code 1: %s", diag.Output("no | room"))},
		{"", process.Output{Exit: 7}, failed("check exited with code 7")},
		{"", process.Output{Exit: 127, All: "haven: run it"}, failed("/usr/bin/check cannot be run (127): %s", diag.Output("haven: run it"))},
		{"", process.Output{Exit: 137, Killed: true}, failed("check was killed by signal 9")},
		{config.ConventionLdirectord, process.Output{Exit: 2}, failed("check exited with code 2")},
		{config.ConventionKeepalived, process.Output{}, passed()},
		{config.ConventionKeepalived, process.Output{Exit: 1}, failed("check exited with code 1")},
		{config.ConventionKeepalived, process.Output{Exit: 2}, Result{OK: true, Weight: 0}},
		{config.ConventionKeepalived, process.Output{Exit: 255}, Result{OK: true, Weight: 253}},
		{config.ConventionKeepalived, process.Output{Exit: 137}, Result{OK: true, Weight: 135}},
		{config.ConventionKeepalived, process.Output{Exit: 137, Killed: true}, failed("check was killed by signal 9")},
		{config.ConventionKeepalived, process.Output{Exit: 126}, failed("/usr/bin/check cannot be run (126): ")},
		{config.ConventionKeepalived, process.Output{Exit: -1}, failed("check exited with code -1")},
	} {
		c := config.HealthCheck{Type: config.CheckExec, Command: []string{"/usr/bin/check"}, Convention: test.convention}
		v := runExec(t, Target{Server: netip.MustParseAddrPort("10.0.0.1:80"), Check: c},
			func(context.Context, process.Command) (process.Output, error) { return test.out, nil })
		if v != test.want {
			t.Errorf("%q %+v: %+v, want %+v", test.convention, test.out, v, test.want)
		}
	}
	target := Target{Server: netip.MustParseAddrPort("10.0.0.1:80"), Check: config.HealthCheck{Type: config.CheckExec, Command: []string{"/usr/bin/check"}}}
	wantResult(t, runExec(t, target, func(ctx context.Context, _ process.Command) (process.Output, error) {
		<-ctx.Done()
		return process.Output{}, context.Cause(ctx)
	}), "check timed out and was killed")
	wantResult(t, runExec(t, target, func(context.Context, process.Command) (process.Output, error) {
		return process.Output{}, errors.New("no such user nobody")
	}), "/usr/bin/check: no such user nobody")
}

func TestInvalidExecChecks(t *testing.T) {
	for want, c := range map[string]config.HealthCheck{
		"has no command":                {},
		`"check": use an absolute path`: {Command: []string{"check"}},
		`convention "monit" is no`:      {Command: []string{"/bin/check"}, Convention: "monit"},
	} {
		c.Type = config.CheckExec
		if _, err := Prepare(Target{Check: c}, Options{Programs: programs(nil)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", c, err, want)
		}
	}
	if _, err := Prepare(Target{Check: config.HealthCheck{Type: config.CheckExec, Command: []string{"/bin/check"}}}, Options{}); err == nil {
		t.Error("an exec check was accepted without Options.Programs")
	}
}
