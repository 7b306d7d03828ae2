package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"haven/config"
	"haven/internal/process"
	"haven/resources"
)

// recorder records commands instead of running them.
type recorder struct {
	mu   sync.Mutex
	runs []process.Command
}

func (r *recorder) Run(_ context.Context, c process.Command) (process.Output, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs = append(r.runs, c)
	return process.Output{}, nil
}

func (r *recorder) paths() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var paths []string
	for _, c := range r.runs {
		for _, v := range c.Env {
			if text, ok := strings.CutPrefix(v, "HAVEN_TEXT="); ok {
				paths = append(paths, c.Path+" "+text)
			}
		}
	}
	return paths
}

func script(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "alert.sh")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

var office = sender{Cluster: "office", Node: "n2", Alert: "ops"}

func TestAProgramGetsTheEvent(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	path := script(t, fmt.Sprintf(`{ echo "$1"; env | grep ^HAVEN_ | grep -v ^HAVEN_OPERATION= | sort; } >%s.env; cat >%s.json`, out, out))
	e := Event{Kind: config.AlertServer, What: "down", Level: config.AlertError,
		Group: "web", Resource: "www", Node: "n2", Text: "10.0.0.21:80 is down:\nrefused\x00",
		At: time.Date(2026, 3, 14, 3, 0, 0, 0, time.UTC), Fields: map[string]string{"server": "10.0.0.21:80", "a-b": "c"}}.sanitized("n1", time.Now())
	run := execSender(resources.Programs{Purpose: "alert"}, office, []string{path, "first argument"})
	if err := run(t.Context(), []Event{e}, nil); err != nil {
		t.Fatal(err)
	}
	env, err := os.ReadFile(out + ".env")
	if err != nil {
		t.Fatal(err)
	}
	const want = `first argument
HAVEN_ALERT=ops
HAVEN_BY=
HAVEN_CAUSE=
HAVEN_CLUSTER=office
HAVEN_CODE=
HAVEN_EVENT=down
HAVEN_FIELD_A_B=c
HAVEN_FIELD_SERVER=10.0.0.21:80
HAVEN_FIX=
HAVEN_GROUP=web
HAVEN_GROUPS=
HAVEN_INCIDENT=
HAVEN_KIND=server
HAVEN_LEVEL=error
HAVEN_NODE=n2
HAVEN_RESOLVED=false
HAVEN_RESOURCE=www
HAVEN_SENDER=n2
HAVEN_SUBJECT=[office via n2] ERROR: web/www: 10.0.0.21:80 is down: refused
HAVEN_TEXT=10.0.0.21:80 is down: refused
HAVEN_TIME=2026-03-14T03:00:00Z
`
	if string(env) != want {
		t.Errorf("environment:\n%swant:\n%s", env, want)
	}
	b, err := os.ReadFile(out + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(b, &got); err != nil {
		t.Fatalf("%s: %v", b, err)
	}
	for key, value := range map[string]string{"cluster": "office", "sender": "n2",
		"alert": "ops", "kind": "server", "event": "down", "level": "error", "group": "web",
		"resource": "www", "node": "n2", "text": "10.0.0.21:80 is down: refused", "time": "2026-03-14T03:00:00Z"} {
		if got[key] != value {
			t.Errorf("%s is %v, want %q", key, got[key], value)
		}
	}
	if f, _ := got["fields"].(map[string]any); f["server"] != "10.0.0.21:80" {
		t.Errorf("fields are %v", got["fields"])
	}
}

// A program that hangs is killed at its timeout, with the child that it waits for.
func TestAProgramThatHangsIsKilled(t *testing.T) {
	pid := filepath.Join(t.TempDir(), "pid")
	path := script(t, fmt.Sprintf("sleep 1000 &\necho $! >%s.tmp\nmv %s.tmp %s\nwait\n", pid, pid, pid))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	began := time.Now()
	err := execSender(resources.Programs{Purpose: "alert"}, office, []string{path})(ctx, []Event{{Text: "x"}}, nil)
	if err == nil || !strings.Contains(err.Error(), "timed out") || !strings.Contains(err.Error(), path) {
		t.Errorf("the error is %v", err)
	}
	if took := time.Since(began); took < 2*time.Second || took > 20*time.Second {
		t.Errorf("it took %v", took)
	}
	b, err := os.ReadFile(pid)
	if err != nil {
		t.Fatal(err)
	}
	var child int
	if _, err := fmt.Sscan(string(b), &child); err != nil {
		t.Fatal(err)
	}
	// The killed child may still be a zombie.
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
	if err == nil && !strings.Contains(string(stat), ") Z ") {
		t.Errorf("child %d is still running: %s", child, stat)
	}
}

func TestProgramOutputIsInTheError(t *testing.T) {
	for _, x := range []struct{ name, text, want string }{
		{"fails", "echo no pager here >&2; exit 3", "failed with exit code 3: no pager here"},
		{"fails in silence", "exit 1", "failed with exit code 1 and no output"},
	} {
		path := script(t, x.text)
		err := execSender(resources.Programs{Purpose: "alert"}, office, []string{path})(t.Context(), []Event{{Text: "x"}}, nil)
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v", x.name, err)
		}
	}
	err := execSender(resources.Programs{Purpose: "alert"}, office, []string{"/nowhere/alert.sh"})(t.Context(), []Event{{Text: "x"}}, nil)
	if err == nil || !strings.Contains(err.Error(), "/nowhere/alert.sh") {
		t.Errorf("missing program: %v", err)
	}
}

func TestTest(t *testing.T) {
	a := New(Options{Node: "n1", Runner: resources.Programs{Purpose: "alert"}, Log: silent})
	defer a.Close(t.Context())
	if _, err := a.Test(t.Context(), "", "root"); !errors.Is(err, ErrNoAlert) {
		t.Errorf("without alerts: %v", err)
	}
	good, bad := script(t, `[ "$HAVEN_EVENT" = test ] && [ "$HAVEN_BY" = root ]`), script(t, "exit 9")
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{
		{Name: "good", Exec: []string{good}, Level: config.AlertError, Timeout: 10 * time.Second},
		{Name: "bad", Exec: []string{bad, "x"}, Level: config.AlertError, Timeout: 10 * time.Second}}})
	if _, err := a.Test(t.Context(), "none", "root"); !errors.Is(err, ErrNoAlert) || !strings.Contains(err.Error(), "good, bad") {
		t.Errorf("an unknown alert: %v", err)
	}
	tested, err := a.Test(t.Context(), "", "root")
	if err != nil || len(tested) != 2 || tested[0].Error != "" ||
		!strings.Contains(tested[1].Error, "exit code 9") || tested[1].To != bad+" x" || tested[1].Via != "exec" {
		t.Errorf("%+v, %v", tested, err)
	}
	if tested, err := a.Test(t.Context(), "good", "root"); err != nil || len(tested) != 1 {
		t.Errorf("%+v, %v", tested, err)
	}
}
