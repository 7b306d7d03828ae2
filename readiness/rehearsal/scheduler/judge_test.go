package scheduler

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
)

// parseFailure reads a resource's name, and then in any order its progress, use of the network, action, wait and program.
func parseFailure(text string) api.RehearsalFailure {
	words := strings.Fields(text)
	f := api.RehearsalFailure{Resource: words[0], Action: api.Start, Network: api.NetworkUntried}
	for _, word := range words[1:] {
		waited, err := time.ParseDuration(word)
		switch {
		case err == nil:
			f.Waited = waited.Milliseconds()
		case word == "tried", word == "unclear":
			f.Network = api.NetworkUse(word)
		case word == "stop", word == "monitor":
			f.Action = api.Action(word)
		case word[0] == '/':
			f.Program = word
		default:
			f.Progress = api.Progress(word)
		}
	}
	return f
}

// parseOutcome reads "passed", "none", "error", or failures with commas between them.
// The prefix "moved" means that the node was no longer the owner when it rehearsed.
func parseOutcome(text string) control.Rehearsal {
	text, hasMoved := strings.CutPrefix(text, "moved ")
	r := control.Rehearsal{Node: "n1", Verdict: control.RehearsalUnproven, Control: !hasMoved, Omitted: []api.Omission{{Resource: "fs"}}}
	switch text {
	case "none":
		return control.Rehearsal{}
	case "error":
	case "passed":
		r.Verdict = control.RehearsalPassed
	default:
		for failure := range strings.SplitSeq(text, ",") {
			r.Failures = append(r.Failures, parseFailure(failure))
		}
		r.Failure = &r.Failures[0]
	}
	return r
}

func TestJudge(t *testing.T) {
	fs := config.Resource{Name: "fs", Provides: config.ProvidesMount, Args: []string{"/srv"}}
	g := &config.Group{Resources: []config.Resource{{Name: "first"}, {Name: "app"}, fs, {Name: "last"}}}
	for _, test := range []struct{ own, owner, want string }{ // want is the resource at fault, if there is one
		{"app exited tried", "passed", "app"},
		{"app exited tried", "last exited", "app"},
		{"app exited", "app stop", "app"},
		{"app exited", "first exited", "app"},
		{"app stop", "passed", "app"},
		{"app stop", "app stop tried", "partial"},

		{"app not-installed", "app exited tried", "app"},
		{"app not-installed tried 30s", "app starting tried 20s", "app"},
		{"app not-installed", "app not-executed", "app"},
		{"app not-executed", "app exited", "app"},
		{"app exited", "app exited tried", "app"},
		{"app exited tried 2s", "app running tried 20s", "app"},
		{"app starting 30s", "app running 20s", "app"},
		{"app running 30s", "app running tried 20s", "app"},
		{"app running 30s", "app running 20s", "partial"},
		{"app exited tried", "app exited", "partial"},

		// Timing, and packets that are not the service's.
		{"app exited", "app exited monitor 2s", "partial"},
		{"app exited tried 25s", "app running tried 20s", "unproven"},
		{"app not-executed tried 25s", "app starting tried 20s", "unproven"},
		{"app exited tried", "app running", "unproven"},
		{"app starting 1s", "app running tried 20s", "unproven"},
		{"app exited", "app exited unclear", "partial"},
		{"app exited unclear", "app exited tried", "partial"},

		// Later services.
		{"first exited, app exited", "first exited", "app"},
		{"first exited, app not-installed", "first exited, app exited", "app"},
		{"first exited, app exited", "first exited, app exited", "partial"},
		{"first exited 25s, app exited", "first running 20s", "unproven"},
		{"first exited 25s, app not-installed", "first running 20s", "app"},

		{"app not-installed /opt/app", "app not-installed /opt/app", "app"},
		{"last not-installed /srv/app", "last not-installed /srv/app", "partial"},
		{"app not-installed", "app not-installed", "partial"},
		{"app running 30s", "app exited tried", "partial"},
		{"app stop", "app exited", "app"},

		// The owner has no progress to compare with.
		{"app exited", "error", "unproven"},
		{"app not-installed", "error", "app"},
		{"app exited", "moved passed", "unproven"},
		{"app exited tried 5s", "moved passed", "unproven"},

		{"app exited", "none", "app"},
		{"app exited tried", "none", "unproven"},
		{"app not-installed tried", "none", "app"},
		{"last exited", "none", "unproven"},
		{"last not-installed", "none", "unproven"},
		{"last not-installed /srv/app", "none", "unproven"},
		{"last not-installed /opt/app", "none", "last"},
	} {
		r := comparison{group: g, own: parseOutcome(test.own), owner: parseOutcome(test.owner)}.judge()
		got := string(r.Verdict)
		switch {
		case r.Verdict == control.RehearsalFailed:
			got = r.Failure.Resource
		case r.Reason == "":
			got = "no reason"
		case r.Partial:
			got = "partial"
		}
		if got != test.want {
			t.Errorf("%q against %q: got %s (%s), want %s", test.own, test.owner, got, r.Reason, test.want)
		}
	}
}
