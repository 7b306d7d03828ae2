package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// fakeLab has hosts that only record the calls they get.
type fakeLab struct {
	mu   sync.Mutex
	done []string
	run  func(host, script string) (string, int, error)
}

func (l *fakeLab) Host(name string) (Host, error) { return &fakeHost{l, name}, nil }
func (l *fakeLab) Close() error                   { return nil }

func (l *fakeLab) note(format string, args ...any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done = append(l.done, fmt.Sprintf(format, args...))
	return nil
}

type fakeHost struct {
	lab  *fakeLab
	name string
}

func (h *fakeHost) Name() string { return h.name }
func (h *fakeHost) Run(ctx context.Context, script string) (string, int, error) {
	if strings.Contains(script, "lab-watch") { // a watch
		<-ctx.Done()
		return "", -1, ctx.Err()
	}
	if h.lab.run == nil {
		return "", 0, nil
	}
	return h.lab.run(h.name, script)
}
func (h *fakeHost) Put(_ context.Context, path string, content []byte, mode fs.FileMode) error {
	return h.lab.note("put %s %s %o", h.name, path, mode)
}
func (h *fakeHost) PowerCut() error               { return h.lab.note("power-cut %s", h.name) }
func (h *fakeHost) PowerOn(context.Context) error { return h.lab.note("power-on %s", h.name) }
func (h *fakeHost) Pause() error                  { return h.lab.note("pause %s", h.name) }
func (h *fakeHost) Resume() error                 { return h.lab.note("resume %s", h.name) }
func (h *fakeHost) Cut(link int) error            { return h.lab.note("cut %s %d", h.name, link) }
func (h *fakeHost) Join(link int) error           { return h.lab.note("join %s %d", h.name, link) }
func (h *fakeHost) Console() string               { return "the console of " + h.name }

func playText(t *testing.T, l *fakeLab, text string) (printed string, err error) {
	t.Helper()
	s, err := Parse("x.txt", head+text)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err = (&Player{Out: &out}).Play(t.Context(), s, l)
	return out.String(), err
}

func (h *fakeHost) HangDisks() error    { return h.lab.note("hang-disks %s", h.name) }
func (h *fakeHost) RestoreDisks() error { return h.lab.note("restore-disks %s", h.name) }
func (h *fakeHost) ThrottleDisks(rate int) error {
	return h.lab.note("throttle-disks %s %d", h.name, rate)
}

func TestDiskFaults(t *testing.T) {
	steps := []string{"hang-disks n1", "throttle-disks n2 20", "restore-disks n1"}
	l := &fakeLab{}
	if _, err := playText(t, l, strings.Join(steps, "\n")); err != nil {
		t.Fatal(err)
	}
	if got := l.done[len(l.done)-len(steps):]; !slices.Equal(got, steps) {
		t.Errorf("got %q, want %q", got, steps)
	}
	if _, err := Parse("x.txt", "lab kernel\nnodes n1\nthrottle-disks n1 0\n"); err == nil {
		t.Error("a rate of 0 was accepted, although it would not throttle anything")
	}
}

func TestPlayDoesWhatIsWritten(t *testing.T) {
	l := &fakeLab{}
	if _, err := playText(t, l, "file n1 /x 600\n  y\npause n1\nresume n1\ncut n2\njoin n2 1\npower-cut n1\npower-on n1\n"); err != nil {
		t.Fatal(err)
	}
	i := slices.Index(l.done, "put n1 /x 600")
	if i < 0 {
		t.Fatalf("no file was written: %q", l.done)
	}
	for _, name := range []string{"n1", "n2", "w1"} {
		if !slices.Contains(l.done[:i], "put "+name+" "+keyFile+" 600") {
			t.Errorf("%s has no key before the first step: %q", name, l.done[:i])
		}
	}
	want := []string{"put n1 /x 600", "pause n1", "resume n1", "cut n2 1", "cut n2 2", "join n2 1", "power-cut n1", "power-on n1"}
	if got := l.done[i:]; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPlaySaysWhatFailed(t *testing.T) {
	l := &fakeLab{run: func(host, script string) (string, int, error) {
		switch {
		case script == "false":
			return "it is broken", 3, nil
		case strings.Contains(script, "journalctl") && host == "n2":
			return "", -1, ErrOff
		case strings.Contains(script, "journalctl"):
			return "the journal of " + host, 0, nil
		}
		return "", 0, nil
	}}
	printed, err := playText(t, l, "run n1: true\nrun n1: false\npower-cut n1\n")
	if err == nil || !strings.HasPrefix(err.Error(), "x.txt:7: n1: it ended with exit code 3 instead of 0") || !strings.Contains(err.Error(), "it is broken") {
		t.Errorf("the error is %v", err)
	}
	for _, want := range []string{"run n1: false", "FAILED", "the journal of n1", "the console of n2"} {
		if !strings.Contains(printed, want) {
			t.Errorf("%q was not printed:\n%s", want, printed)
		}
	}
	if slices.Contains(l.done, "power-cut n1") {
		t.Error("the scenario continued after the failure")
	}
}

func status(node, coordinator, owner, state string) string {
	return fmt.Sprintf(`{"cluster":"c","node":%q,"coordinator":%q,"groups":[{"name":"web","owner":%q,"state":%q}]}`, node, coordinator, owner, state)
}

func TestClaimsAboutGroups(t *testing.T) {
	for _, c := range []struct {
		claim   string
		answers map[string]string
		want    string // part of the error; empty: the claim holds
	}{
		{"runs on n2", map[string]string{"n2": status("n2", "n2", "n2", "running")}, ""},
		{"runs on n2", map[string]string{"n2": status("n2", "n2", "n2", "starting")}, "n2 says: group web is starting"},
		{"runs on n2", map[string]string{"n1": status("n1", "n1", "n2", "running")}, "does not run on n2"}, // n2 itself does not report it
		{"runs on n2", map[string]string{"n1": status("n1", "", "n1", "running"), "n2": status("n2", "n2", "n2", "running")}, "n1 says"},
		{"runs on n1,n2", map[string]string{"n1": status("n1", "", "n2", "running"), "n2": status("n2", "n2", "n2", "running")}, ""},
		{"runs on n1,n2", map[string]string{"n1": status("n1", "", "n1", "running"), "n2": status("n2", "n2", "n2", "running")}, "n1 and n2"},
		{"runs on n1,n2", map[string]string{"n1": status("n1", "", "n1", "starting")}, "n1 says"},
		{"runs nowhere", map[string]string{"n1": status("n1", "n1", "", "stopped")}, ""},
		{"runs nowhere", map[string]string{"n1": status("n1", "n1", "n1", "stopping")}, "n1 says"},
		{"runs nowhere", nil, "state unknown"},
		{"is blocked", map[string]string{"n1": status("n1", "n2", "n1", "failed"), "n2": status("n2", "n2", "n1", "blocked")}, ""},
		{"is blocked", map[string]string{"n1": status("n1", "n1", "n1", "failed")}, "is failed"},
	} {
		l := &fakeLab{run: func(host, script string) (string, int, error) {
			if script != "haven --json status" {
				return "", 0, nil
			}
			if c.answers[host] == "" {
				return "no daemon", 4, nil
			}
			return c.answers[host], 0, nil
		}}
		_, err := playText(t, l, "expect group web "+c.claim+"\n")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %v: %v", c.claim, c.answers, err)
		}
	}
}

func TestExpectWithin(t *testing.T) {
	asked := 0
	l := &fakeLab{run: func(_, script string) (string, int, error) {
		if script == "ready" {
			if asked++; asked < 3 {
				return "", 1, nil
			}
		}
		if script == "never" {
			return "", 1, nil
		}
		return "", 0, nil
	}}
	printed, err := playText(t, l, "measure readiness within 10s n1: ready\nexpect for 60ms n1: ready\n")
	if err != nil || asked < 4 || !strings.Contains(printed, "readiness: 0.") {
		t.Errorf("asked %d times: %v\n%s", asked, err, printed)
	}
	if _, err := playText(t, l, "expect within 100ms n1: never\n"); err == nil || !strings.Contains(err.Error(), "not within 100ms") {
		t.Errorf("expect within: want a timeout, got: %v", err)
	}
	if _, err := playText(t, l, "expect for 100ms n1: never\n"); err == nil {
		t.Error("expect for: a false claim passed")
	}
}

func TestBackground(t *testing.T) {
	release := make(chan struct{})
	l := &fakeLab{run: func(_, script string) (string, int, error) {
		switch script {
		case "slow":
			<-release
			return "at last", 0, nil
		case "open":
			close(release)
		}
		return "", 0, nil
	}}
	if _, err := playText(t, l,
		"background c1 load: slow\nexpect load goes on\nrun n1: open\nexpect within 10s load ends\nexpect load prints at last\n"); err != nil {
		t.Error(err)
	}
}

func TestAFailedJobEndsTheWait(t *testing.T) {
	l := &fakeLab{run: func(_, script string) (string, int, error) {
		if script == "broken" {
			return "", 1, nil
		}
		return "", 0, nil
	}}
	if _, err := playText(t, l, "background c1 load: broken\nexpect within 1h load ends\n"); err == nil {
		t.Error("a job that has failed counts as ended")
	}
}

func TestOffIsKnown(t *testing.T) {
	l := &fakeLab{run: func(host, script string) (string, int, error) {
		if script == "true" && host == "n1" {
			return "", -1, fmt.Errorf("n1: %w", ErrOff)
		}
		return "", 0, nil
	}}
	if _, err := playText(t, l, "expect n1 is off\n"); err != nil {
		t.Error(err)
	}
	if _, err := playText(t, l, "expect n2 is off\n"); err == nil {
		t.Error("a host that answers was found to be off")
	}
}

func TestStallOf(t *testing.T) {
	for _, c := range []struct {
		text  string
		since float64
		want  time.Duration
		count int
		err   bool
	}{
		{"10.0 5.0 5.5 8.0 9.9", 0, 2500 * time.Millisecond, 3, false},
		{"10.0 2.0 5.5 8.0 9.9", 0, 3500 * time.Millisecond, 3, false}, // the time before the first success counts too
		{"10.0 5.0 5.5 8.0 9.9", 6, 2 * time.Second, 2, false},
		{"10.0 5.0 5.5 8.0", 9, time.Second, 0, false},
		{"10.0 5.0 5.5 8.0 10.5", 0, 2500 * time.Millisecond, 2, false}, // 10.5 is after the check began
		{"10.0 5.0", 0, 0, 0, true},
		{"10.0 x", 0, 0, 0, true},
	} {
		now, got, count, err := longestStall(c.text, c.since)
		if (err != nil) != c.err || got.Round(time.Millisecond) != c.want || count != c.count || err == nil && now != 10 {
			t.Errorf("%q since %v: %v, %d, %v", c.text, c.since, got, count, err)
		}
	}
	if _, _, _, err := longestStall("10.0", 0); errors.Is(err, nil) {
		t.Error("a watch that never succeeded has a stall")
	}
}

func TestALongHeadlineFailsAStep(t *testing.T) {
	for length, fails := range map[int]bool{100: false, 101: true} {
		out := "WARN: short\nCRIT: " + strings.Repeat("ä", length-len("CRIT: ")) + "\n"
		if err := checkHeadlines("haven status", out); (err != nil) != fails {
			t.Errorf("%d characters: %v", length, err)
		}
	}
}
