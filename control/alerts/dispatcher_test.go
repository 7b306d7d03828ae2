package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/config"
	"haven/control/health"
	"haven/problem"
)

var silent = slog.New(slog.DiscardHandler)

// recordedBatches records a dispatcher's deliveries and their times.
type recordedBatches struct {
	mu   sync.Mutex
	runs [][]string
	at   []time.Time
	fail func(run int) error // nil: none fails
}

func (c *recordedBatches) send(_ context.Context, events []Event, _ map[string]bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var texts []string
	for _, e := range events {
		texts = append(texts, e.Text)
	}
	c.runs, c.at = append(c.runs, texts), append(c.at, time.Now())
	if c.fail != nil {
		return c.fail(len(c.runs))
	}
	return nil
}

func (c *recordedBatches) all() [][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.runs)
}

func (c *recordedBatches) times() []time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.at)
}

func numbered(from, to int) []string {
	var texts []string
	for i := from; i < to; i++ {
		texts = append(texts, fmt.Sprint(i))
	}
	return texts
}

func putAll(c *dispatcher, from, to int) {
	for _, text := range numbered(from, to) {
		c.enqueue(Event{Text: text})
	}
}

func (c *recordedBatches) mail() *dispatcher {
	return &dispatcher{
		name: "ops", via: "mail", send: c.send, timeout: 30 * time.Second, batchWindow: mailBatchWindow,
		maxBatch: maxMailBatch, retries: retryDelays, log: silent,
	}
}

func TestEventsWithinASecondShareAMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got recordedBatches
		c := got.mail()
		c.start()
		began := time.Now()
		putAll(c, 0, 3)
		time.Sleep(900 * time.Millisecond)
		putAll(c, 3, 5)
		time.Sleep(200 * time.Millisecond)
		putAll(c, 5, 6)
		time.Sleep(time.Minute)
		if want := [][]string{numbered(0, 5), numbered(5, 6)}; !slices.EqualFunc(got.all(), want, slices.Equal) {
			t.Errorf("mails: %v, want %v", got.all(), want)
		}
		if d := got.times()[0].Sub(began); d != mailBatchWindow {
			t.Errorf("the first mail went out after %v", d)
		}
		c.close(t.Context())
	})
}

func TestProgramsGetEachEventInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got recordedBatches
		c := &dispatcher{send: got.send, timeout: time.Second, maxBatch: 1, log: silent}
		c.start()
		putAll(c, 0, 100)
		synctest.Wait()
		if all := slices.Concat(got.all()...); len(got.all()) != 100 || !slices.Equal(all, numbered(0, 100)) {
			t.Errorf("%d runs: %v", len(got.all()), all)
		}
		if n := c.counts(); n.Sent != 100 || n.Waiting != 0 {
			t.Errorf("counted %+v", n)
		}
		c.close(t.Context())
	})
}

func TestOverflowDropsOldestAndIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got recordedBatches
		c := &dispatcher{node: "n1", send: got.send, timeout: time.Second, maxBatch: 1, log: silent}
		putting := make(chan struct{})
		c.send = func(ctx context.Context, events []Event, a map[string]bool) error {
			<-putting
			return got.send(ctx, events, a)
		}
		c.start()
		c.enqueue(Event{Text: "first"})
		synctest.Wait()
		putAll(c, 0, maxQueued+10)
		close(putting)
		synctest.Wait()
		all := slices.Concat(got.all()...)
		if all[0] != "first" || !strings.HasPrefix(all[1], "10 earlier events were dropped") || !slices.Equal(all[2:], numbered(10, maxQueued+10)) {
			t.Errorf("delivered %v", all)
		}
		if n := c.counts(); n.Dropped != 10 {
			t.Errorf("counted %+v", n)
		}
		c.close(t.Context())
	})
}

func TestAMailIsTriedAgainAndThenGivenUp(t *testing.T) {
	for _, x := range []struct {
		name         string
		err          error
		good         int // first attempt that succeeds; 0: none
		pauses       []time.Duration
		sent, failed uint64
	}{
		{"put off twice", errors.New("450 later"), 3, retryDelays[:2], 2, 0},
		{"never taken", errors.New("450 later"), 0, retryDelays, 0, 2},
		{"refused for good", permanentError{errors.New("550 no")}, 0, nil, 0, 2},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := recordedBatches{fail: func(run int) error {
					if x.good > 0 && run >= x.good {
						return nil
					}
					return x.err
				}}
				c := got.mail()
				c.start()
				putAll(c, 0, 2)
				time.Sleep(time.Hour)
				var pauses []time.Duration
				at := got.times()
				for i := 1; i < len(at); i++ {
					pauses = append(pauses, at[i].Sub(at[i-1]))
				}
				if !slices.Equal(pauses, x.pauses) {
					t.Errorf("pauses %v, want %v", pauses, x.pauses)
				}
				if n := c.counts(); n.Sent != x.sent || n.Failed != x.failed {
					t.Errorf("counted %+v", n)
				}
				c.close(t.Context())
			})
		})
	}
}

func TestCloseDeliversQueuedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got recordedBatches
		c := got.mail()
		c.start()
		putAll(c, 0, 2)
		began := time.Now()
		c.close(t.Context())
		if !slices.EqualFunc(got.all(), [][]string{{"0", "1"}}, slices.Equal) || time.Since(began) != 0 {
			t.Errorf("delivered %v after %v", got.all(), time.Since(began))
		}
	})
}

func TestCloseDoesNotWaitForWhatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &dispatcher{
			send:    func(ctx context.Context, _ []Event, _ map[string]bool) error { <-ctx.Done(); return ctx.Err() },
			timeout: time.Minute, maxBatch: 1, log: silent,
		}
		c.start()
		putAll(c, 0, 5)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		c.close(ctx)
		if d := time.Since(began); d != 2*time.Second {
			t.Errorf("it took %v", d)
		}
		if n := c.counts(); n.Failed != 5 {
			t.Errorf("counted %+v", n)
		}
	})
}

func TestEachRunHasItsOwnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got recordedBatches
		c := &dispatcher{timeout: 3 * time.Second, maxBatch: 1, log: silent, send: func(ctx context.Context, events []Event, a map[string]bool) error {
			if events[0].Text == "0" {
				<-ctx.Done()
				return ctx.Err()
			}
			return got.send(ctx, events, a)
		}}
		began := time.Now()
		c.start()
		putAll(c, 0, 2)
		time.Sleep(time.Minute)
		if at := got.times(); len(at) != 1 || at[0].Sub(began) != 3*time.Second {
			t.Errorf("second event delivered at %v, test started at %v", at, began)
		}
		c.close(t.Context())
	})
}

// recordingAlerter is an Alerter that records events instead of sending them.
type recordingAlerter struct {
	*Alerter
	got map[string]*recordedBatches // by alert
}

// newRecordingAlerter gives each alert one dispatcher, which delivers events one by one.
func newRecordingAlerter(t *testing.T, alerts ...config.Alert) *recordingAlerter {
	x := &recordingAlerter{Alerter: New(Options{Node: "n1", Log: silent}), got: map[string]*recordedBatches{}}
	for _, c := range alerts {
		w := &alert{config: c, cluster: "office"}
		x.got[c.Name] = new(recordedBatches)
		k := &dispatcher{name: c.Name, send: x.got[c.Name].send, timeout: time.Second, maxBatch: 1, log: silent}
		k.start()
		w.dispatchers = []*dispatcher{k}
		x.alerts = append(x.alerts, w)
	}
	return x
}

func (x *recordingAlerter) texts(name string) []string { return slices.Concat(x.got[name].all()...) }

func TestFilterByLevelAndKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "all", Level: config.AlertInfo}, config.Alert{Name: "bad", Level: config.AlertError},
			config.Alert{Name: "nodes", Level: config.AlertWarn, Events: []config.AlertKind{config.AlertNode, config.AlertFencing}})
		for _, e := range []Event{
			{Kind: config.AlertGroup, Level: config.AlertWarn, Text: "moved"},
			{Kind: config.AlertNode, Level: config.AlertError, Text: "lost"},
			{Kind: config.AlertNode, Text: "joined"},
			{Kind: config.AlertFencing, Level: config.AlertWarn, Text: "fenced"},
			{Kind: config.AlertServer, Level: config.AlertError, Text: "down"},
		} {
			x.Send(e)
		}
		synctest.Wait()
		for name, want := range map[string]string{"all": "moved lost joined fenced down", "bad": "lost down", "nodes": "lost fenced"} {
			if got := strings.Join(x.texts(name), " "); got != want {
				t.Errorf("%s received %q, want %q", name, got, want)
			}
		}
		x.Close(t.Context())
		x.Send(Event{Level: config.AlertError, Text: "too late"})
	})
}

func TestReminders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "once", Level: config.AlertWarn},
			config.Alert{Name: "again", Level: config.AlertWarn, Repeat: time.Minute})
		down := Event{Level: config.AlertError, Text: "s1", Incident: "n1-1", At: time.Now()}
		x.Send(down)
		for range 2 {
			time.Sleep(time.Until(x.Remind([]Event{down}, time.Now())))
		}
		x.Remind([]Event{down}, time.Now())
		time.Sleep(time.Hour)
		if next := x.Remind(nil, time.Now()); !next.IsZero() {
			t.Errorf("a resolved incident is due at %v", next)
		}
		x.Close(t.Context())
		if got, want := x.texts("once"), []string{"s1"}; !slices.Equal(got, want) {
			t.Errorf("once: %q, want %q", got, want)
		}
		if got, want := x.texts("again"), []string{"s1", "s1 (unresolved for 1m)", "s1 (unresolved for 2m)"}; !slices.Equal(got, want) {
			t.Errorf("again: %q, want %q", got, want)
		}
	})
}

// The RESOLVED goes to those who got the alert, and a filter for groups or fencing gets the loss of a node.
func TestIncidentsReachTheirRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "pager", Level: config.AlertError},
			config.Alert{Name: "groups", Level: config.AlertWarn, Events: []config.AlertKind{config.AlertGroup}},
			config.Alert{Name: "fencing", Level: config.AlertWarn, Events: []config.AlertKind{config.AlertFencing}})
		for _, p := range []problem.Problem{
			{Code: "node-fencing", Level: problem.Warn, Headline: "fenced"},
			{Code: "resource-failed", Group: "web", Level: problem.Warn, Headline: "failed"},
		} {
			incident := health.Incident{ID: "n1-1", Problem: p, Groups: []string{"web"}}
			x.Send(FromIncident(incident))
			incident.Resolved = 1000
			x.Send(FromIncident(incident))
		}
		x.Close(t.Context())
		for name, want := range map[string]int{"pager": 2, "groups": 4, "fencing": 2} {
			if got := x.texts(name); len(got) != want {
				t.Errorf("%s: got %q", name, got)
			}
		}
	})
}

func TestAnotherConfigurationLosesNothing(t *testing.T) {
	r := new(recorder)
	a := New(Options{Node: "n1", Runner: r, Log: silent})
	one := config.Alert{Name: "one", Exec: []string{"/bin/one"}, Level: config.AlertInfo, Timeout: time.Second}
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{one}})
	a.Send(Event{Text: "before"})
	same := one
	same.Line = 7
	first := a.alerts[0]
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{same}})
	if a.alerts[0] != first {
		t.Error("an unchanged alert was restarted")
	}
	two := one
	two.Exec = []string{"/bin/two"}
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{two}})
	a.Send(Event{Text: "after"})
	a.Close(t.Context())
	got := r.paths()
	slices.Sort(got)
	if want := []string{"/bin/one before", "/bin/two after"}; !slices.Equal(got, want) {
		t.Errorf("ran %q, want %q", got, want)
	}
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{one}})
	if len(a.alerts) > 0 {
		t.Error("Configure took effect after Close")
	}
}

func TestAlertsOfAFileAreAboutItsDirectors(t *testing.T) {
	r := new(recorder)
	a := New(Options{Node: "n1", Runner: r, Log: silent})
	mine := config.Alert{
		Name: "www.cf/10.0.0.100:80", Director: "www.cf/10.0.0.100:80", Exec: []string{"/bin/mine"},
		Level: config.AlertInfo, Timeout: time.Second,
	}
	all := config.Alert{Name: "all", Exec: []string{"/bin/all"}, Level: config.AlertInfo, Timeout: time.Second}
	a.SetFileAlerts("/etc/ha.d/www.cf", []config.Alert{mine})
	a.Configure(&config.Cluster{Name: "office", Alerts: []config.Alert{all}})
	a.Send(Event{Text: "down", Fields: map[string]string{"director": mine.Director}})
	a.Send(Event{Text: "other", Fields: map[string]string{"director": "shop"}})
	a.SetFileAlerts("/etc/ha.d/www.cf", nil)
	a.Send(Event{Text: "later", Fields: map[string]string{"director": mine.Director}})
	a.Close(t.Context())
	got := r.paths()
	slices.Sort(got)
	if want := []string{"/bin/all down", "/bin/all later", "/bin/all other", "/bin/mine down"}; !slices.Equal(got, want) {
		t.Errorf("ran %q, want %q", got, want)
	}
}
