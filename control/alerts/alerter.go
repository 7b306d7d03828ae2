package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/config"
	"haven/control"
	"haven/internal/process"
)

// Options configures an Alerter. All fields are required.
type Options struct {
	Node   string
	Runner process.Runner
	Log    *slog.Logger
}

// Alerter delivers events to the configured alerts. It is safe for concurrent
// use. Only Test and Close block.
type Alerter struct {
	options Options

	mu            sync.Mutex
	alerts        []*alert
	cluster       config.Cluster            // as configured last
	byFile        map[string][]config.Alert // by the file they come from
	closed        bool
	draining      sync.WaitGroup   // dispatchers of an older configuration
	retiredCounts map[string]Count // counters of closed dispatchers, by alert and channel
}

// alert is one running [alerts.NAME].
type alert struct {
	config      config.Alert
	cluster     string
	dispatchers []*dispatcher
	reminded    map[string]time.Time // when each open incident was last sent, or first seen
}

// New returns an Alerter that delivers nothing until it is configured.
func New(o Options) *Alerter {
	return &Alerter{
		options:       o,
		byFile:        map[string][]config.Alert{},
		retiredCounts: map[string]Count{},
	}
}

// Configure replaces the alerts. Removed alerts still deliver their queued
// events.
func (a *Alerter) Configure(c *config.Cluster) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cluster = config.Cluster{Name: c.Name, Alerts: slices.Clone(c.Alerts)}
	a.configure()
}

// SetFileAlerts adds the alerts of a local file, an ldirectord.cf. It replaces the alerts of an earlier call for the
// same file.
func (a *Alerter) SetFileAlerts(file string, alerts []config.Alert) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byFile[file] = alerts
	a.configure()
}

// configure starts and stops alerts to match the configuration. The caller holds mu.
func (a *Alerter) configure() {
	if a.closed {
		return
	}
	c := a.cluster
	wanted := slices.Clone(c.Alerts)
	for _, file := range slices.Sorted(maps.Keys(a.byFile)) {
		wanted = append(wanted, a.byFile[file]...)
	}

	before := a.alerts
	a.alerts = nil
	for _, next := range wanted {
		next.Line = 0
		i := slices.IndexFunc(before, func(b *alert) bool {
			return b.cluster == c.Name && reflect.DeepEqual(b.config, next)
		})
		if i >= 0 {
			a.alerts = append(a.alerts, before[i])
			before = slices.Delete(slices.Clone(before), i, i+1)
			continue
		}
		a.alerts = append(a.alerts, a.startAlert(next, c.Name))
	}
	for _, b := range before {
		a.stopAlert(b)
	}
}

func (a *Alerter) startAlert(c config.Alert, cluster string) *alert {
	x := &alert{config: c, cluster: cluster}
	s := sender{Cluster: cluster, Node: a.options.Node, Alert: c.Name}
	add := func(w *dispatcher) {
		w.name = c.Name
		w.node = a.options.Node
		w.timeout = c.Timeout
		w.log = a.options.Log
		w.start()
		x.dispatchers = append(x.dispatchers, w)
	}
	if len(c.Exec) > 0 {
		add(&dispatcher{via: "exec", send: execSender(a.options.Runner, s, c.Exec), maxBatch: 1})
	}
	if len(c.Email) > 0 {
		m := &mailer{sender: s, alert: c}
		add(&dispatcher{via: "mail", send: m.send, maxBatch: maxMailBatch, batchWindow: mailBatchWindow, retries: retryDelays})
	}
	if c.HasWebhook() {
		h := &webhook{sender: s, alert: c}
		add(&dispatcher{via: "webhook", send: h.send, maxBatch: 1, retries: retryDelays})
	}
	return x
}

// stopAlert removes an alert. Its dispatchers finish in the background.
func (a *Alerter) stopAlert(x *alert) {
	for _, c := range x.dispatchers {
		a.draining.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 2*x.config.Timeout)
			defer cancel()
			c.close(ctx)
			a.mu.Lock()
			defer a.mu.Unlock()
			key := x.config.Name + " " + c.via
			a.retiredCounts[key] = a.retiredCounts[key].plus(c.counts())
		})
	}
}

func (x *alert) wants(e Event) bool {
	directorMatches := x.config.Director == "" || x.config.Director == e.Fields["director"]
	// An alert that asks for group events must also get the loss of a node, because that event includes the node's
	// groups.
	isAboutGroups := e.Kind == config.AlertNode && len(e.Groups) > 0 && slices.Contains(x.config.Events, config.AlertGroup)
	isFencing := (e.Code == "node-fencing" || e.Code == "node-fenced") && slices.Contains(x.config.Events, config.AlertFencing)
	kindMatches := len(x.config.Events) == 0 || slices.Contains(x.config.Events, e.Kind) || isAboutGroups || isFencing
	return e.Level.AtLeast(x.config.Level) && directorMatches && kindMatches
}

func (x *alert) enqueue(e Event) {
	for _, c := range x.dispatchers {
		c.enqueue(e)
	}
}

// Send queues an event and never blocks. If a queue overflows, its oldest
// events are dropped, counted and logged.
func (a *Alerter) Send(e Event) {
	e = e.sanitized(a.options.Node, time.Now())
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.alerts {
		if x.wants(e) {
			x.enqueue(e)
		}
	}
}

// Remind takes the events of the open incidents, and repeats each at the repeat interval of each alert. It returns the
// time of the next call, or zero if nothing is to be repeated.
func (a *Alerter) Remind(open []Event, now time.Time) (next time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.alerts {
		reminded := map[string]time.Time{}
		for _, e := range open {
			if x.config.Repeat == 0 || !x.wants(e) {
				continue
			}
			last := cmp.Or(x.reminded[e.Incident], now)
			if now.Sub(last) >= x.config.Repeat {
				x.enqueue(reminderOf(e.sanitized(a.options.Node, now), now))
				last = now
			}
			reminded[e.Incident] = last
			if due := last.Add(x.config.Repeat); next.IsZero() || due.Before(next) {
				next = due
			}
		}
		x.reminded = reminded
	}
	return next
}

func reminderOf(e Event, now time.Time) Event {
	e.Text = fmt.Sprintf("%s (unresolved for %s)", e.Text, config.FormatDuration(now.Sub(e.At).Round(time.Second)))
	e.Fields["since"] = e.At.Format(time.RFC3339)
	e.At = now
	return e
}

// ErrNoAlert is returned by Test if no alert is configured, or none of that
// name.
var ErrNoAlert = errors.New("no such alert")

// Test sends a test event to the named alert, or to all if name is empty. It
// bypasses the queue and does not retry. It returns when all attempts or ctx
// have ended.
func (a *Alerter) Test(ctx context.Context, name, by string) ([]control.AlertTested, error) {
	a.mu.Lock()
	alerts := slices.Clone(a.alerts)
	a.mu.Unlock()
	var known []string
	for _, x := range alerts {
		known = append(known, x.config.Name)
	}
	if len(known) == 0 {
		return nil, fmt.Errorf("%w: the active configuration has no [alerts.NAME] section", ErrNoAlert)
	}
	if name != "" && !slices.Contains(known, name) {
		return nil, fmt.Errorf("%w %q; configured alerts: %s", ErrNoAlert, name, strings.Join(known, ", "))
	}

	e := Event{Kind: config.AlertNode, What: "test", Level: config.AlertInfo, Node: a.options.Node, By: by,
		Text: fmt.Sprintf("test alert from node %s; no action is needed", a.options.Node)}.sanitized(a.options.Node, time.Now())
	var results []*control.AlertTested
	var all sync.WaitGroup
	for _, x := range alerts {
		if name != "" && x.config.Name != name {
			continue
		}
		for _, c := range x.dispatchers {
			r := &control.AlertTested{Alert: x.config.Name, Via: c.via, To: x.recipient(c.via)}
			results = append(results, r)
			all.Go(func() {
				began := time.Now()
				if err := c.attempt(ctx, []Event{e}, map[string]bool{}); err != nil {
					r.Error = err.Error()
				}
				r.Took = time.Since(began)
			})
		}
	}
	all.Wait()
	out := make([]control.AlertTested, len(results))
	for i, r := range results {
		out[i] = *r
	}
	return out, nil
}

// recipient names where one of the alert's dispatchers delivers.
func (x *alert) recipient(via string) string {
	switch via {
	case "exec":
		return strings.Join(x.config.Exec, " ")
	case "mail":
		return strings.Join(x.config.Email, ", ")
	}
	if u, err := x.config.WebhookURL(); err == nil {
		return u.Host
	}
	return "the URL in " + x.config.WebhookFile
}

// Count holds the event counters of one alert since the daemon started.
type Count struct {
	Alert   string
	Via     string // exec, mail or webhook
	Sent    uint64
	Failed  uint64 // undelivered after the last retry
	Dropped uint64 // because the queue was full
	Waiting int
}

func (c Count) plus(d Count) Count {
	c.Sent += d.Sent
	c.Failed += d.Failed
	c.Dropped += d.Dropped
	return c
}

func (d *dispatcher) counts() Count {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Count{Alert: d.name, Via: d.via, Sent: d.sent, Failed: d.failed, Dropped: d.dropped, Waiting: len(d.queue)}
}

// Counts returns the counters of the configured alerts.
func (a *Alerter) Counts() []Count {
	a.mu.Lock()
	defer a.mu.Unlock()
	var counts []Count
	for _, x := range a.alerts {
		for _, c := range x.dispatchers {
			counts = append(counts, c.counts().plus(a.retiredCounts[c.name+" "+c.via]))
		}
	}
	return counts
}

// Close delivers the queued events until ctx ends, then stops.
func (a *Alerter) Close(ctx context.Context) {
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return
	}
	a.closed = true
	alerts := a.alerts
	a.alerts = nil
	a.mu.Unlock()

	var all sync.WaitGroup
	for _, x := range alerts {
		for _, c := range x.dispatchers {
			all.Go(func() { c.close(ctx) })
		}
	}
	all.Wait()
	drained := make(chan struct{})
	go func() {
		a.draining.Wait()
		close(drained)
	}()
	select {
	case <-drained:
	case <-ctx.Done():
	}
}
