package doctor

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/drbd"
	"haven/agents/drbd/drbdtest"
	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/problem"
)

// survey surveys a machine in this process.
func survey(t *testing.T, s *Surveyor, m *Machine) {
	s.Survey(m.Cluster, false, func(complete bool) (Examination, error) { return Examine(t.Context(), m, complete) })
}

// slowRunner takes that long for each program.
type slowRunner time.Duration

func (r slowRunner) Run(ctx context.Context, _ process.Command) (process.Output, error) {
	return process.Output{}, process.Pause(ctx, time.Duration(r))
}

func TestSlowMachineIsSurveyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := withContainer(t, slowRunner(2*runTimeout))
		if _, err := Examine(t.Context(), m, true); err != nil {
			t.Error(err)
		}
	})
}

// withContainer returns a machine whose examination needs a program, which r runs.
func withContainer(t *testing.T, r process.Runner) *Machine {
	m := (&fixture{units: mariadbRuns("/usr/bin/docker start -a db", "docker.service")}).machine(t)
	run := runner(r, m)
	m.Run = func(ctx context.Context, program string, _ ...string) (string, bool) {
		if program != "docker" {
			return "", false
		}
		return run(ctx, "sh")
	}
	return m
}

// failingRunner gives no complete answer.
type failingRunner struct{ err error }

func (r failingRunner) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{}, r.err
}

// A program without a complete answer must not pass for one that has found nothing.
func TestProgramWithoutAnAnswerIsReported(t *testing.T) {
	for want, r := range map[string]process.Runner{
		"did not respond within":                    slowRunner(time.Hour),
		"has failed: resource temporarily":          failingRunner{syscall.EAGAIN},
		"has failed: its output is longer than 4 M": failingRunner{process.ErrOutputTooLong},
	} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := Examine(t.Context(), withContainer(t, r), true); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the examination returns %v, want %q", err, want)
			}
			found := Diagnose(t.Context(), withContainer(t, r), "", false).Findings
			if len(found) != 1 || found[0].Code != kindNotChecked.code || !strings.Contains(found[0].OneLine(), want) {
				t.Errorf("found %+v, want %q", found, want)
			}
		})
	}
}

// TestSurvey: an examination is complete only when that is due or a fault awaits its repair, and a failure is no evidence
// until it lasts.
func TestSurvey(t *testing.T) {
	const interval = 30 * time.Second
	fault := Examination{Costly: Findings{Faults: []problem.Problem{{Code: kindDaemon.code}}}}
	killed := errors.New("it was killed")
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		cluster := new(config.Cluster)
		for _, c := range []struct {
			name     string
			after    time.Duration
			result   Examination
			err      error
			complete bool
			urgent   bool
			codes    string
		}{
			{name: "at first", complete: true},
			{name: "the next survey", after: interval},
			{name: "soon after a new configuration", after: firstCompleteInterval, complete: true},
			{name: "idle", after: 4 * interval},
			{name: "a fault", after: completeInterval, result: fault, complete: true, urgent: true, codes: "daemon"},
			{name: "an old fault", after: 2 * freshFault, result: fault, complete: true, codes: "daemon"},
			{name: "one failure", after: interval, err: killed, complete: true, urgent: true, codes: "daemon"},
			{name: "two failures", err: killed, complete: true, urgent: true, codes: "daemon"},
			{name: "three failures", err: killed, complete: true, codes: "daemon not-checked"},
			{name: "the repair", after: interval, complete: true},
			{name: "idle again", after: interval},
		} {
			time.Sleep(c.after)
			s.Survey(cluster, false, func(complete bool) (Examination, error) {
				if complete != c.complete {
					t.Errorf("%s: the examination is complete: %v", c.name, complete)
				}
				return c.result, c.err
			})
			var codes []string
			for _, p := range s.Problems("n1", noOwner) {
				codes = append(codes, string(p.Code))
			}
			if got := strings.Join(codes, " "); got != c.codes || s.IsUrgent() != c.urgent {
				t.Errorf("%s: found %q; urgent: %v", c.name, got, s.IsUrgent())
			}
		}
	})
}

func noOwner(string) control.Diagnosis { return control.Diagnosis{} }

// TestSurveyHasEveryCriticalFinding: the status must not be OK while haven doctor says CRIT.
func TestSurveyHasEveryCriticalFinding(t *testing.T) {
	for _, f := range slices.Concat(fixtures, containerFixtures, scriptFixtures) {
		m := f.machine(t)
		if m.Cluster == nil || m.Node == "" || m.Replaces != "" { // no daemon runs there
			continue
		}
		m.Daemon = cmp.Or(m.Daemon, new(Daemon))
		var s Surveyor
		survey(t, &s, m)
		surveyed := s.Problems(m.Node, noOwner)
		found := runChecks(t.Context(), m)
		if len(found) == 0 && len(surveyed) > 0 {
			t.Errorf("%s: only the survey has %v", f.name, surveyed)
		}
		for _, p := range found {
			same := func(x problem.Problem) bool { return x.Key() == p.Key() && x.Level == problem.Warn }
			hasJoined := m.Node != "" // no daemon runs before that
			if p.Level == problem.Crit && hasJoined && !slices.ContainsFunc(surveyed, same) {
				t.Errorf("%s: the survey has %v, but not %v", f.name, surveyed, p.Key())
			}
		}
	}
}

// hangingSystem is a systemd that does not answer.
type hangingSystem struct{ systemReader }

func (hangingSystem) units(ctx context.Context, _ []string) map[string]unit {
	<-ctx.Done()
	return nil
}

func TestSurveyReportsASystemdThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		for range surveyAttempts {
			m := (&fixture{}).machine(t)
			m.system = hangingSystem{m.system}
			survey(t, &s, m)
		}
		if found := s.Problems("n1", noOwner); len(found) != 1 || found[0].Code != kindNotChecked.code {
			t.Errorf("found %+v", found)
		}
	})
}

func TestSurveyComparesWithTheOwner(t *testing.T) {
	var s Surveyor
	s.latest.Quick.Facts = map[string]string{
		"user mysql @db": "not in /etc/passwd", "start hook @db": "it was not found", "image of app @web": "missing",
	}
	owner := control.Diagnosis{Node: "n2", Facts: map[string]string{
		"user mysql @db": "112:118", "start hook @db": "", "image of app @web": "app:1",
	}}
	var got []string
	for _, p := range s.Problems("n1", func(group string) control.Diagnosis { return map[string]control.Diagnosis{"db": owner}[group] }) {
		got = append(got, p.Group+": "+p.Headline)
	}
	want := []string{"db: n1 differs from n2: its start hook will fail: it was not found", "db: user mysql differs between n2 and n1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailoverChecksBlameTheRightGroup(t *testing.T) {
	aws := map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"}
	awsNIC := map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n", "/sys/class/net/eth0/device": ""}
	runs := func(agent string) func(*Machine) {
		return func(m *Machine) {
			g := &m.Cluster.Groups[0]
			g.Resources = append(g.Resources, config.Resource{Name: agent, Agent: agent})
		}
	}
	drbdConf := func(handler string) map[string]string {
		return map[string]string{
			"/usr/bin/haven": "",
			"/sbin/drbdadm":  "",
			"/etc/drbd.conf": `resource r0 { disk { fencing resource-only; } handlers { fence-peer "` + handler + `"; } }`,
		}
	}
	for name, c := range map[string]struct {
		fixture fixture
		want    string
	}{
		"a good machine":      {fixture{}, ""},
		"a cloud":             {fixture{files: awsNIC}, "cloud"},
		"a tunnel in a cloud": {fixture{files: aws}, ""},
		"a restart policy":    {fixture{units: mariadbRuns("/usr/bin/docker start -a db"), programs: container("/db always")}, "containers db"},
		"a missing handler":   {fixture{files: drbdConf("/opt/haven drbd fence-peer"), change: runs("drbddisk")}, "resource-failover-risk db"},
		"a good handler":      {fixture{files: drbdConf("/usr/bin/haven drbd fence-peer"), change: runs("drbddisk")}, ""},
		"masquerade": {fixture{
			files:    map[string]string{"/etc/conntrackd/conntrackd.conf": "Sync {}"},
			programs: map[string]string{"nft --terse list ruleset": "oifname \"eth0\" masquerade\n"},
		}, "masquerade"},
	} {
		m := c.fixture.machine(t)
		m.Cluster.Groups = append(m.Cluster.Groups, config.Group{Name: "other", Nodes: []string{m.Node}})
		m.AgentRisks = func(ctx context.Context, g *config.Group) (risks problem.List) {
			for i, r := range g.Resources {
				if r.Agent == "drbddisk" {
					for _, program := range []string{"/usr/bin/haven", "/sbin/drbdadm"} {
						if err := os.Chmod(m.Root+program, 0o755); err != nil {
							t.Error(err)
						}
					}
					risks = agents.Diagnose(ctx, &drbd.Agent{Root: m.Root, Programs: drbdtest.Programs(m.Root)}, agents.NewReview(m.Cluster, g, i))
				}
			}
			return slices.DeleteFunc(risks, func(p problem.Problem) bool { return p.Code != agents.FailoverRisk })
		}
		var s Surveyor
		survey(t, &s, m)
		got := ""
		for _, p := range s.Problems("n1", noOwner) {
			got += strings.TrimSpace(string(p.Code) + " " + p.Group)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMissingStartHookIsAFact(t *testing.T) {
	m := (&fixture{}).machine(t)
	m.Cluster.Groups[0].Hooks.Start = []string{t.TempDir() + "/move-route"}
	if got := collectFacts(t.Context(), m)["start hook @db"]; !strings.Contains(got, "move-route was not found on this node") {
		t.Errorf("got %q", got)
	}
}
