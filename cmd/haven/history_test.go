package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
	"haven/control"
)

func TestHistory(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	if text, code := x.Haven(t, "history"); code != 0 || text != "no events recorded\n" {
		t.Errorf("an empty history: %d %q", code, text)
	}
	clitest.FillJournal(x.Journal)
	clitest.Golden(t, "history",
		x.Show(t, "history", "history web", "history -n 1", "history db", "history --since 02:30", "history --since 2m", "history --since soon"))
	var records []control.Record
	if text, code := x.Haven(t, "history", "web", "--json"); code != 0 ||
		json.Unmarshal([]byte(text), &records) != nil || len(records) != 4 || records[0].By != "alice" {
		t.Errorf("--json: %d %s", code, text)
	}
	x.Journal.Append(api.Notice{Timestamp: clitest.Now3am - clitest.Minute, Level: "warn", Kind: "check", Node: "n1",
		Text: "check haproxy fails on n1: " + clitest.Refused})
	if text, _ := x.Haven(t, "history", "-n", "1"); text != "2026-03-14 02:59:00.000  WARN check haproxy fails on n1: "+clitest.Refused+"\n" {
		t.Errorf("a check in the history: %q", text)
	}
	x.Journal.Append(api.Notice{Timestamp: clitest.Now3am - 20*clitest.Minute, Level: "info", Kind: "in", Text: "n2 has joined"})
	if text, _ := x.Haven(t, "history"); strings.Index(text, "n2 has joined") > strings.Index(text, "no heartbeat from n2") ||
		!strings.Contains(text, "n2 has joined") {
		t.Errorf("a late record is not sorted by its time:\n%s", text)
	}
}

// The history shows the user who gave a request, and the node of an event.
func TestHistoryNamesWhoAndWhere(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for i, n := range []api.Notice{
		{Level: "info", Kind: "order", Node: "n2", By: "alice as root", Text: "n2 will be fenced at an operator's request"},
		{Level: "warn", Kind: "fencing", Node: "n2", Text: "n2 has been fenced: ipmi2"},
		{Level: "warn", Kind: "order", Node: "n2", By: "bob", Text: "n2 is powered off: confirmed by an operator"},
		{Level: "info", Kind: "order", By: "root", Text: "the whole cluster: maintenance"},
		{Level: "info", Kind: "stopped", Node: "n2", Group: "web", Resource: "nginx", Text: "web/nginx stopped"},
		{Level: "error", Kind: "start", Node: "n1", Group: "web", Resource: "nginx", Cause: "exit code 1", Text: "web/nginx: start failed: exit code 1"},
		{Level: "error", Kind: "failure", Index: 7, Node: "n1", Group: "web", Resource: "nginx",
			Cause: "exit code 1", Text: "web/nginx: start failed on n1 (failure 1): exit code 1"},
		{Level: "error", Kind: "start", Node: "n1", Group: "web", Resource: "nginx", Cause: "exit code 2", Text: "web/nginx: start failed: exit code 2"},
	} {
		n.Timestamp = clitest.Now3am + int64(i)
		x.Journal.Append(n)
	}
	clitest.Golden(t, "history-orders", x.Show(t, "history"))
}

func TestFollow(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	clitest.FillJournal(x.Journal)
	ctx, cancel := clitest.TimeoutContext(t)
	out := &clitest.WatchedBuffer{Want: "no heartbeat from n2 for 2s", Seen: make(chan struct{})}
	later := &clitest.WatchedBuffer{Want: `"text":"something new"`, Seen: make(chan struct{})}
	var errs bytes.Buffer
	go func() {
		<-out.Seen
		x.Journal.Append(api.Notice{Kind: "test", Level: "info", Text: "something new"})
	}()
	go func() {
		<-later.Seen
		cancel()
	}()
	env := &cli.Env{Out: both{out, later}, Err: &errs, Zone: time.UTC}
	if code := root.Run(ctx, env, []string{"--socket", x.Socket, "--json", "history", "--follow"}); code != 0 {
		t.Errorf("an interrupted stream ends with %d: %s", code, &errs)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 6 {
		t.Fatalf("%d lines:\n%s", len(lines), out)
	}
	for i, line := range lines {
		var r control.Record
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.Seq != uint64(i+1) {
			t.Errorf("line %d: %v: %s", i, err, line)
		}
	}
}

// both writes to two gates.
type both struct{ a, b *clitest.WatchedBuffer }

func (w both) Write(p []byte) (int, error) {
	w.a.Write(p)
	return w.b.Write(p)
}
