package scheduler

import (
	"os"
	"path/filepath"
	"testing"

	"haven/cluster/api"
	"haven/control"
	"haven/problem"
)

func TestStoreTrustsOnlyItsOwnRecords(t *testing.T) {
	dir := store(t.TempDir())
	if err := dir.save(record{Machine: "n1", Line: "a", Ran: mark{Stamp: "s"}}); err != nil {
		t.Fatal(err)
	}
	if dir.load("n1", "a").Ran.Stamp == "" || dir.load("clone", "a").Ran.Stamp != "" {
		t.Error("a record must hold for its machine, and for no other")
	}
	const start = `{"machine":"n1","line":"a","ran":{"stamp":"s"}`
	for _, text := range []string{"", start, start + `,"trial":{"outcome":{"verdict":"failed"}}}`, start + `,"trial":{"repeats":-1}}`} {
		if err := os.WriteFile(filepath.Join(string(dir), "a"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := dir.load("n1", "a"); r.Ran.Stamp != "" || r.Line != "a" {
			t.Errorf("%q is loaded as %+v", text, r)
		}
	}
}

func TestKeyOfAFailureFollowsItsFault(t *testing.T) {
	var r record
	var previous problem.Key
	for _, step := range []struct {
		stamp, failures string
		settings        string
		isNew           bool
	}{
		{"a", "app exited", "one error", true},
		{"b", "app exited monitor", "one error", false},
		{"c", "app exited", "another error", true},
		{"c", "app exited", "one more file read by chance", false},
		{"c", "app not-installed", "", true},
		{"d", "app not-installed, last exited", "", true},
	} {
		outcome := parseOutcome(step.failures)
		outcome.Verdict = control.RehearsalFailed
		outcome.Failure.Output = api.Output("cannot write /tmp/" + step.stamp)
		r.add(trial{Stamp: step.stamp, Outcome: outcome, Fault: faultOf(outcome, step.settings)})
		key := problemOf(r.Trial, "").Key()
		if isNew := key != previous; isNew != step.isNew {
			t.Errorf("%+v: the key is %v after %v", step, key, previous)
		}
		previous = key
	}
}
