package doctor

import (
	"cmp"
	"context"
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

func firewalldWith(zones string) map[string]string {
	return map[string]string{
		"firewall-cmd --state": "running\n", "firewall-cmd --get-default-zone": "public\n",
		"firewall-cmd --list-all-zones": zones, "firewall-cmd --permanent --list-all-zones": zones,
	}
}

func nftWith(rule string) map[string]string {
	return map[string]string{"nft list ruleset": strings.Replace(filtered, "RULE", "\t\t"+rule, 1)}
}

func TestPortFacts(t *testing.T) {
	files := map[string]string{
		"/usr/lib/firewalld/services/mysql.xml": `<service><port protocol="tcp" port="3306"/></service>`,
		"/etc/firewalld/services/shop.xml":      `<service><include service="shop"/><include service="mysql"/></service>`,
		"/etc/firewalld/services/old.xml":       `<service><!-- <port protocol="tcp" port="3306"/> --></service>`,
	}
	const trustsNodes = "\nlan (active)\n  target: ACCEPT\n  sources: 10.0.0.11 10.0.0.12\n"
	for _, c := range []struct {
		programs map[string]string
		want     string
	}{
		{nil, "open"},
		{firewalldWith(zone("mysql", "")), "open"},
		{firewalldWith(zone("shop", "")), "open"},
		{firewalldWith(zone("", "3306/tcp")), "open"},
		{firewalldWith(zone("old", "3306/udp")), "closed firewall-cmd --permanent --zone=public --add-port=3306/tcp"},
		{firewalldWith(zone("ssh", "") + trustsNodes), "restricted firewall-cmd"},
		{map[string]string{"ufw status verbose": ufwText("3306/tcp  ALLOW IN  10.0.0.0/24")}, "open"},
		{map[string]string{"ufw status verbose": ufwText("694  ALLOW IN  Anywhere")}, "closed ufw allow 3306/tcp"},
		{nftWith("tcp dport { 80, 3306 } accept"), "open"},
		{nftWith("ip saddr 192.0.2.0/24 tcp dport 3306 accept"), "restricted nft"},
		{nftWith("udp dport 694 accept"), "closed nft insert rule inet filter input tcp dport 3306 accept"},
	} {
		m := (&fixture{files: files, programs: c.programs}).machine(t)
		facts := portFacts(t.Context(), m, m.groups()[0])
		if len(facts) != 1 || !strings.HasPrefix(facts[0].Value+" "+facts[0].Open, c.want) {
			t.Errorf("%v: got %+v, want %s", c.programs, facts, c.want)
		}
	}
}

func TestPortsAreCompared(t *testing.T) {
	open := nftWith("tcp dport 3306 accept")
	closed := nftWith("udp dport 694 accept")
	diagnose := func(node string, programs map[string]string) control.Diagnosis {
		d := control.Diagnosis{Node: node, Facts: map[string]string{}}
		addPortFacts(t.Context(), (&fixture{programs: programs}).machine(t), d.Facts)
		return d
	}
	all := []control.Diagnosis{diagnose("n1", closed), diagnose("n2", closed)}
	Compare(all)
	if len(all[0].Findings)+len(all[1].Findings) > 0 {
		t.Errorf("a port that is closed on all nodes is reported: %+v", all)
	}
	all = []control.Diagnosis{diagnose("n1", open), diagnose("n2", closed)}
	Compare(all)
	const want = "blocks port 3306/tcp of group db, which is open on n1"
	if found := all[1].Findings; len(all[0].Findings) > 0 || len(found) != 1 || !strings.HasSuffix(found[0].Headline, want) {
		t.Errorf("got %+v", all)
	}
}

// slowRunner takes that long for each program.
type slowRunner time.Duration

func (r slowRunner) Run(ctx context.Context, _ process.Command) (process.Output, error) {
	return process.Output{}, process.Pause(ctx, time.Duration(r))
}

func TestSlowMachineIsSurveyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		m := (&fixture{}).machine(t)
		run := runner(slowRunner(2*runTimeout), m)
		answered := 0
		m.Run = func(ctx context.Context, _ string, _ ...string) (string, bool) {
			text, ok := run(ctx, "sh")
			if ok {
				answered++
			}
			return text, ok
		}
		s.Survey(t.Context(), m, false)
		if answered == 0 || s.timeouts > 0 {
			t.Errorf("%d programs have answered, and %d surveys timed out", answered, s.timeouts)
		}
	})
}

// A firewall that does not answer must not pass for no firewall.
func TestDiagnoseReportsAProgramThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := (&fixture{}).machine(t)
		run := m.Run
		m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
			if program == "firewall-cmd" {
				time.Sleep(runTimeout)
				return "", false
			}
			return run(ctx, program, args...)
		}
		found := Diagnose(t.Context(), m, "", false).Findings
		if len(found) != 1 || found[0].Code != timedOut.code || found[0].Cause != "firewall-cmd did not respond within 8s" {
			t.Errorf("found %+v", found)
		}
	})
}

// TestSurvey: the firewall is read again only after a change, and a timeout is no evidence
// until it lasts.
func TestSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		cluster := (&fixture{}).machine(t).Cluster
		survey := func(ports string, hangs bool) (value string, programs int) {
			m := (&fixture{programs: firewalldWith(zone("ssh haven", ports)), firewall: "version " + ports}).machine(t)
			m.Cluster = cluster
			run := m.Run
			m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
				programs++
				if hangs && program == "firewall-cmd" {
					time.Sleep(surveyTimeout)
					return "", false
				}
				return run(ctx, program, args...)
			}
			s.Survey(t.Context(), m, false)
			if found := s.Problems("n1", noOwner); len(found) > 0 {
				return string(found[0].Code), programs
			}
			return surveyedPort(&s), programs
		}
		if got, _ := survey("", false); got != portClosed {
			t.Errorf("at first: %s", got)
		}
		if got, programs := survey("", false); got != portClosed || programs != 0 {
			t.Errorf("without a change: %s, after %d programs", got, programs)
		}
		if got, _ := survey("3306/tcp", true); got != portClosed {
			t.Errorf("after a timeout: %s", got)
		}
		if got, _ := survey("3306/tcp", false); got != portOpen {
			t.Errorf("after a change: %s", got)
		}
		for range surveyAttempts - 1 {
			survey("", true)
		}
		if got, _ := survey("", true); got != "time" {
			t.Errorf("after %d timeouts: %q, want a fault", surveyAttempts, got)
		}
		if got, _ := survey("3306/tcp", false); got != portOpen {
			t.Errorf("after the timeouts have ended: %s", got)
		}
	})
}

func noOwner(string) control.Diagnosis { return control.Diagnosis{} }

func surveyedPort(s *Surveyor) string {
	return decodePorts(s.Facts()[groupFact(factPorts, "db")])[0].Value
}

// TestSurveyHasEveryCriticalFinding: the status must not be OK while haven doctor says CRIT.
func TestSurveyHasEveryCriticalFinding(t *testing.T) {
	for _, f := range slices.Concat(fixtures, containerFixtures, replicationFixtures, scriptFixtures) {
		m := f.machine(t)
		if m.Cluster == nil || m.Node == "" || m.Replaces != "" { // no daemon runs there
			continue
		}
		m.Daemon = cmp.Or(m.Daemon, new(Daemon))
		var s Surveyor
		s.Survey(t.Context(), m, false)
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

// surveyAndCount surveys a machine, and returns the codes of its problems and the number of programs that have run.
func surveyAndCount(t *testing.T, s *Surveyor, f fixture, cluster *config.Cluster) (codes string, programs int) {
	m := f.machine(t)
	m.Cluster = cluster
	run := m.Run
	m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
		programs++
		return run(ctx, program, args...)
	}
	s.Survey(t.Context(), m, false)
	for _, p := range s.Problems("n1", noOwner) {
		codes += string(p.Code)
	}
	return codes, programs
}

// TestIdleSurveyRunsNoProgram: only a change of the firewall, or a fault in it, has its programs run.
func TestIdleSurveyRunsNoProgram(t *testing.T) {
	open := nftWith("udp dport 694 accept")
	closed := nftWith("")
	disabled := map[string]unit{"havend": service("active", "disabled")}
	legacy := map[string]string{"/proc/net/ip_tables_names": "filter\n"}
	const due = surveyMaxAge + time.Second
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		cluster := (&fixture{}).machine(t).Cluster
		for _, c := range []struct {
			name         string
			after        time.Duration
			machine      fixture
			codes        string
			runsPrograms bool
		}{
			{"at first", 0, fixture{firewall: "1", programs: open}, "", true},
			{"the next survey", 30 * time.Second, fixture{firewall: "1", programs: open}, "", false},
			{"a complete survey", due, fixture{firewall: "1", programs: open}, "", false},
			{"a fault of a unit", due, fixture{firewall: "1", programs: open, units: disabled}, "daemon", false},
			{"its remedy", 30 * time.Second, fixture{firewall: "1", programs: open}, "", false},
			{"new rules", due, fixture{firewall: "2", programs: closed}, "firewall", true},
			{"a ban that has expired", 30 * time.Second, fixture{firewall: "2", programs: open}, "", true},
			{"idle again", due, fixture{firewall: "2", programs: open}, "", false},
			{"legacy iptables", 30 * time.Second, fixture{firewall: "2", programs: open, files: legacy}, "", false},
			{"their change", due, fixture{firewall: "2", programs: closed, files: legacy}, "firewall", true},
		} {
			time.Sleep(c.after)
			codes, programs := surveyAndCount(t, &s, c.machine, cluster)
			if !strings.HasPrefix(codes, c.codes) || c.codes == "" && codes != "" || c.runsPrograms != (programs > 0) {
				t.Errorf("%s: found %q with %d programs", c.name, codes, programs)
			}
		}
	})
}

// failingRunner cannot start a program.
type failingRunner struct{}

func (failingRunner) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{}, syscall.EAGAIN
}

func TestSurveyForgetsProgramsThatCouldNotRun(t *testing.T) {
	var s Surveyor
	f := fixture{firewall: "1", programs: nftWith("udp dport 694 accept")}
	m := f.machine(t)
	run := runner(failingRunner{}, m)
	m.Run = func(ctx context.Context, _ string, _ ...string) (string, bool) { return run(ctx, "sh") }
	s.Survey(t.Context(), m, false)
	surveyAndCount(t, &s, f, m.Cluster)
	if got := surveyedPort(&s); got != portClosed {
		t.Errorf("after the shortage the port is %s", got)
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
			s.Survey(t.Context(), m, false)
		}
		if found := s.Problems("n1", noOwner); len(found) != 1 || found[0].Code != timedOut.code {
			t.Errorf("found %+v", found)
		}
	})
}

func TestSurveyComparesWithTheOwner(t *testing.T) {
	s := Surveyor{facts: map[string]string{
		"user mysql @db": "not in /etc/passwd", "start hook @db": "it was not found", "image of app @web": "missing",
	}}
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

// Debian's firewalld does not install the program nft.
func TestSurveyNoticesAChangeWithoutNft(t *testing.T) {
	var s Surveyor
	cluster := (&fixture{}).machine(t).Cluster
	for _, c := range []struct {
		name          string
		stored, ports string
		recheck       bool
		want          string
	}{
		{"at first", "", "", false, portClosed},
		{"a permanent change", "3306/tcp", "3306/tcp", false, portOpen},
		{"a runtime change, while a difference is reported", "3306/tcp", "", true, portClosed},
	} {
		files := map[string]string{"/etc/firewalld/zones/public.xml": c.stored}
		m := (&fixture{files: files, programs: firewalldWith(zone("ssh", c.ports))}).machine(t)
		m.Cluster = cluster
		s.Survey(t.Context(), m, c.recheck)
		if got := surveyedPort(&s); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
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
			programs: map[string]string{"nft list ruleset": "oifname \"eth0\" masquerade\n"},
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
		s.Survey(t.Context(), m, false)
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
