package campaign

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// fake is a cluster, and its own fault. It records the calls, and has react answer each.
type fake struct {
	trial *Trial
	step  int
	calls *[]string
	react func(t *Trial, call string) error
}

func (f *fake) call(name string) error {
	call := fmt.Sprintf("%s %d/%d", name, f.trial.Seed, f.step)
	*f.calls = append(*f.calls, call)
	return f.react(f.trial, call)
}

func (f *fake) Next(step int) Fault {
	f.step = step
	return f
}

func (f *fake) Name() string                   { return "crash" }
func (f *fake) Start(context.Context) error    { return f.call("start") }
func (f *fake) Inject(context.Context) error   { return f.call("inject") }
func (f *fake) Converge(context.Context) error { return f.call("converge") }
func (f *fake) Audit(context.Context) error    { return f.call("audit") }
func (f *fake) Finish(context.Context) error   { return f.call("finish") }
func (f *fake) Close() error                   { return f.call("close") }

func (f *fake) Logs(ctx context.Context) map[string]string {
	return map[string]string{"n1.log": fmt.Sprint("context: ", ctx.Err())}
}

// runFake runs a program of two steps per cluster with these flags, and returns its calls and the directory of its logs.
func runFake(ctx context.Context, t *testing.T, flags string, react func(*Trial, string) error) (calls []string, logs string, err error) {
	t.Helper()
	o, err := parseFlags(flag.NewFlagSet("", flag.ContinueOnError), strings.Fields("bin/fake "+flags), Options{Logs: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	open := func(_ context.Context, trial *Trial) (Cluster, error) {
		return &fake{trial: trial, calls: &calls, react: react}, nil
	}
	err = Run(ctx, o, Program{Name: "fake", Open: open, StepsPerCluster: 2})
	return calls, o.Logs, err
}

func failAt(prefix string) func(*Trial, string) error {
	return func(_ *Trial, call string) error {
		if strings.HasPrefix(call, prefix) {
			return errors.New("two owners")
		}
		return nil
	}
}

func TestStepsPlayOneCluster(t *testing.T) {
	calls, logs, err := runFake(t.Context(), t, "-seed 7 -steps 1 -skip 4", failAt("nothing"))
	want := []string{"start 7/0", "inject 7/5", "converge 7/5", "audit 7/5", "finish 7/5", "close 7/5"}
	if err != nil || !slices.Equal(calls, want) {
		t.Errorf("got %q, %v", calls, err)
	}
	if saved, _ := os.ReadDir(logs); len(saved) > 0 {
		t.Errorf("a cluster that has passed leaves %v", saved)
	}
}

func TestEveryPhaseCanFail(t *testing.T) {
	for phase, steps := range map[string]int{"start": 1, "inject 7/2": 2, "converge 7/2": 2, "audit 7/2": 2, "finish": 3} {
		calls, logs, err := runFake(t.Context(), t, "-seed 7 -steps 3 -only crash", failAt(phase))
		if err == nil || !strings.Contains(err.Error(), fmt.Sprint("-seed 7 -steps ", steps)) || !strings.Contains(err.Error(), "-only=crash") {
			t.Errorf("%s: %v", phase, err)
		}
		if last := calls[len(calls)-2:]; !strings.HasPrefix(last[0], phase) || !strings.HasPrefix(last[1], "close") {
			t.Errorf("%s: the last calls are %q", phase, last)
		}
		if text, _ := os.ReadFile(filepath.Join(logs, "haven-fake-7", "steps.log")); !strings.Contains(string(text), "two owners") {
			t.Errorf("%s: the saved log is %q", phase, text)
		}
	}
}

func TestThreeFailedSeedsEndARun(t *testing.T) {
	calls, _, err := runFake(t.Context(), t, "-seed 7 -for 1h", failAt("finish"))
	if err == nil || calls[len(calls)-1] != "close 9/2" {
		t.Errorf("got %q, %v", calls, err)
	}
}

func TestAbortFailsAStepThatPasses(t *testing.T) {
	cause := errors.New("two owners")
	calls, logs, err := runFake(t.Context(), t, "-seed 7 -steps 3", func(trial *Trial, call string) error {
		if call == "audit 7/1" {
			trial.Abort(cause)
		}
		return nil
	})
	if !errors.Is(err, cause) || slices.Contains(calls, "inject 7/2") {
		t.Errorf("got %q, %v", calls, err)
	}
	if text, _ := os.ReadFile(filepath.Join(logs, "haven-fake-7", "n1.log")); string(text) != "context: <nil>" {
		t.Errorf("the logs were collected with %q", text)
	}
}

func TestAnInterruptedRunDoesNotPass(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	calls, _, err := runFake(ctx, t, "-seed 7 -for 1h", func(*Trial, string) error {
		interrupt()
		return nil
	})
	if !errors.Is(err, context.Canceled) || calls[len(calls)-1] != "close 7/1" {
		t.Errorf("got %q, %v", calls, err)
	}
}

func TestDeckDealsEachKindOncePerRound(t *testing.T) {
	only, _ := Matching("move|pause|crash")
	deck, err := NewDeck([]string{"move", "move-and-back", "pause", "crash"}, strings.Clone, only)
	if err != nil {
		t.Fatal(err)
	}
	for first := 1; first < 10; first += 3 {
		round := []string{deck.At(7, first), deck.At(7, first+1), deck.At(7, first+2)}
		if slices.Sort(round); !slices.Equal(round, []string{"crash", "move", "pause"}) {
			t.Errorf("from step %d: %q", first, round)
		}
	}
	if _, err := NewDeck([]string{"reboot"}, strings.Clone, only); err == nil {
		t.Error("an empty deck is accepted")
	}
}

func TestAwait(t *testing.T) {
	log := NewLog("test", false)
	cause := errors.New("a row is lost")
	if err := Await(t.Context(), log, time.Hour, func() error { return Violation{cause} }); !errors.Is(err, cause) {
		t.Errorf("a violation: %v", err)
	}
	if err := Await(t.Context(), log, 0, func() error { return cause }); !errors.Is(err, cause) {
		t.Errorf("a timeout: %v", err)
	}
}

func TestStats(t *testing.T) {
	var s Stats
	s.Count("steps")
	s.Add("steps", 2)
	s.Peak("files", 9)
	s.Peak("files", 4)
	s.Time("outage", time.Second)
	s.Time("outage", 3*time.Second)
	got := strings.Join(strings.Fields(s.table("run")), " ")
	if want := "run number median worst files 9 - - outage 2 2.00 s 3.00 s steps 3 - -"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
