package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/configure"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
)

const (
	twoVotes   = "cluster = 'office'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = ['10.0.0.12']\n"
	threeVotes = twoVotes + "w1 = { addresses = ['10.0.0.13'], witness = true }\n"
)

// editedCluster is a fake daemon in which every valid file takes effect at once.
type editedCluster struct {
	*clitest.Fixture

	mu      sync.Mutex
	current control.Configuration
	rival   string // a file that comes into force just before the next one
}

func newEditedCluster(t *testing.T, text string) *editedCluster {
	c := &editedCluster{Fixture: clitest.NewFixture(t, clitest.Office())}
	c.activate(text)
	c.Daemon.ApplyFunc = c.apply
	c.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.current, nil
	}
	return c
}

func (c *editedCluster) activate(text string) {
	file, err := haventoml.Parse("", []byte(text))
	if err != nil {
		panic(err)
	}
	c.current = control.Configuration{Active: file.Cluster, Digest: file.Digest, Text: text, Source: "haven.toml", Version: c.current.Version + 1}
	s := clitest.Office()
	s.Digest = file.Digest
	s.LastChange.Number = c.current.Version
	s.Groups = nil
	for _, g := range file.Cluster.Groups {
		s.Groups = append(s.Groups, api.GroupStatus{Name: g.Name, State: api.GroupRunning, Owner: "n1", Wanted: true})
	}
	for i := range s.Nodes[:2] {
		s.Nodes[i].Watchdog = file.Cluster.Watchdog.Timeout.Milliseconds()
	}
	c.Daemon.Set(s)
}

func (c *editedCluster) apply(_ context.Context, _ string, a control.ApplyRequest) (control.Applied, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rival != "" && !a.DryRun {
		c.activate(c.rival)
		c.rival = ""
	}
	out := control.Applied{DryRun: a.DryRun, Base: a.Base}
	file, err := haventoml.Parse(a.File, []byte(a.Text))
	if !errors.As(err, &out.Errors) {
		for _, g := range file.Cluster.Groups {
			g.Resources[0].Exclusive = g.Resources[0].Agent == "drbddisk"
		}
		out.Errors, _ = consistency.DefaultRequires(&file.Cluster, file.At)
		out.Digest = file.Digest
		out.Warnings = file.Warnings
	}
	switch {
	case len(out.Errors) > 0:
		out.Code = api.CodeBadConfig
	case a.Base != c.current.Digest, a.BaseVersion != 0 && a.BaseVersion != c.current.Version:
		out.Code = api.CodeAgain
	case out.Digest == a.Base && (!a.Verbatim || a.Text == c.current.Text):
		out.Unchanged = true
	default:
		out.Changed = true
		out.Diff = haventoml.Diff(&c.current.Active, &file.Cluster)
		out.Withdrawn = standard.Withdrawals(&c.current.Active, &file.Cluster, func(string) bool { return true })
	}
	if out.Changed && !a.DryRun {
		c.activate(a.Text)
	}
	return out, nil
}

// show returns a transcript of commands in which a + stands for a space within an argument.
func (c *editedCluster) show(t *testing.T, commands ...string) string {
	var b strings.Builder
	for _, command := range commands {
		args := strings.Fields(command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "+", " ")
		}
		text, code := c.Haven(t, args...)
		fmt.Fprintf(&b, "$ haven %s\n%s[exit code %d]\n", phrase.Shell(args...), text, code)
	}
	return b.String()
}

func TestGroupAndDelete(t *testing.T) {
	c := newEditedCluster(t, threeVotes)
	c.rival = threeVotes + "[groups]\nmail = 'n2 postfix'\n"
	clitest.Golden(t, "group", c.show(t,
		"configure group web n1+nginx",
		"configure group web n1+nginx",
		"configure group web n1 nginx",
		"--json configure group web n1+apache2",
		"configure delete --yes apache2",
		"--json configure delete web",
		"configure delete web",
		"configure group data n1+drbddisk::r0",
		"configure group data n3+drbddisk::r0 --watchdog",
		"configure group data n1+drbddisk::r0 --watchdog --dry-run",
		"configure group data n1+drbddisk::r0 --watchdog",
		"configure show",
	))
}

func TestGroupIsRefused(t *testing.T) {
	for want, prepare := range map[string]func(*editedCluster){
		"Heartbeat's files": func(c *editedCluster) { c.current.Heartbeat = true },
		"not applied":       func(c *editedCluster) { c.current.FileState = api.FileBroken },
		"is pending": func(c *editedCluster) {
			s := clitest.Office()
			s.Pending = newDigest
			c.Daemon.Set(s)
		},
	} {
		c := newEditedCluster(t, threeVotes)
		prepare(c)
		text, code := c.Haven(t, "configure", "group", "web", "n1 nginx")
		if code == 0 || !strings.Contains(text, want) || c.current.Text != threeVotes {
			t.Errorf("%s: exit code %d: %s", want, code, text)
		}
	}
}

func TestOfferWatchdog(t *testing.T) {
	for _, test := range []struct {
		name, file, typed, want  string
		accepted, enabled, fails bool
	}{
		{name: "no terminal", file: threeVotes, want: "--watchdog"},
		{name: "declined", file: threeVotes, typed: "\n", want: "--watchdog"},
		{name: "yes", file: threeVotes, typed: "y\n", enabled: true, want: "armed on n1 (30s) and n2 (30s)"},
		{name: "flag", file: threeVotes, accepted: true, enabled: true, want: "armed on n1 (30s) and n2 (30s)"},
		{name: "two votes", file: twoVotes, want: "add a witness"},
		{name: "two votes and flag", file: twoVotes, accepted: true, fails: true},
		{name: "fencing", file: threeVotes + "[fencing.a]\nagent = 'manual'\ntargets = ['n1', 'n2']\n", accepted: true},
	} {
		c := newEditedCluster(t, test.file)
		var out bytes.Buffer
		env := &cli.Env{In: strings.NewReader(test.typed), Interactive: test.typed != "", Out: &out, Err: &out}
		client := control.Dial(c.Socket)
		err := configure.OfferWatchdog(t.Context(), env, client, test.accepted)
		client.Close()
		if strings.Contains(out.String(), "no groups") {
			t.Errorf("%s: a warning that the next command makes obsolete:\n%s", test.name, &out)
		}
		enabled := c.current.Active.Watchdog.Enabled()
		if (err != nil) != test.fails || enabled != test.enabled || !strings.Contains(out.String(), test.want) {
			t.Errorf("%s: enabled: %v, error: %v\n%s", test.name, enabled, err, &out)
		}
	}
}

func TestGroupAsksBeforeStoppingForALineWithAWarning(t *testing.T) {
	for _, test := range []struct {
		name, warnedLine string
		stops            []string
		asks             bool
	}{
		{"a warning and a stop", `web = "n1 apache2"`, []string{"nginx"}, true},
		{"no stop", `web = "n1 apache2"`, nil, false},
		{"a warning about another line", `mail = "n2 postfix"`, []string{"nginx"}, false},
	} {
		c := newEditedCluster(t, threeVotes+"[groups]\nweb = 'n1 nginx'\n")
		c.Daemon.ApplyFunc = func(ctx context.Context, user string, a control.ApplyRequest) (control.Applied, error) {
			out, err := c.apply(ctx, user, a)
			out.Warnings = problem.List{{Excerpt: test.warnedLine, Headline: "a typo"}}
			out.Changes = []api.Transition{{Group: "web", What: api.TransitionRestart, Stops: test.stops}}
			return out, err
		}
		text := c.show(t, "configure group web n1+apache2")
		if asked := strings.Contains(text, "[exit code 107]"); asked != test.asks {
			t.Errorf("%s:\n%s", test.name, text)
		}
	}
}

func TestWithdrawalsAreConfirmed(t *testing.T) {
	c := newEditedCluster(t, threeVotes+"[groups]\nnfs = 'n1 Filesystem::/dev/a::/v 10.0.0.100/24' # ours\n")
	clitest.Golden(t, "exports", c.show(t,
		"nfs export /v/home 10.0.0.0/24",
		"nfs export /v/home 10.0.0.0/24",
		"--json nfs export /v/iso * ro",
		"nfs export /srv *",
		"nfs export /v/home 10.0.0.5 ro",
		"configure group nfs n1+Filesystem::/dev/a::/v+nfs::/v/hoem::10.0.0.0/24+10.0.0.110/24",
		"__complete nfs unexport /v/i",
		"nfs unexport /v/iso --dry-run",
		"nfs unexport /v/iso",
		"--json nfs unexport /v/iso --yes",
		"nfs unexport /v/iso",
		"configure show",
	))
}
