// Package reporting tells the operator what the cluster does: in the log, the history, the alerts and the metrics. It
// follows the event loop's feed, and no failover waits for it.
package reporting

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"haven/agents/ipvs/director"
	"haven/checks"
	"haven/cluster/api"
	"haven/control"
	"haven/control/alerts"
	"haven/control/metrics"
	"haven/control/server"
	"haven/internal/process"
	"haven/internal/version"
	"haven/resources/censor"
)

const (
	// journalLength is the number of notices in the history.
	journalLength = 5000
	// alertCloseTimeout is how long shutdown waits for the last alerts to be sent.
	alertCloseTimeout = 2 * time.Second
)

// Options configures a Reporter. All fields are required.
type Options struct {
	Node     string
	Witness  bool
	Log      *slog.Logger
	Censor   *censor.Censor
	Programs process.Runner // runs the commands of alerts
	Journal  *server.Journal
	Status   *StatusSource
	Checks   func() checks.Stats
}

// NewJournal returns an empty history.
func NewJournal() *server.Journal { return server.NewJournal(journalLength) }

// Reporter has the alerts and the metrics of a daemon. It is safe for concurrent use.
type Reporter struct {
	Alerts  *alerts.Alerter // sends nothing until it is configured
	Metrics *metrics.Metrics

	options Options
}

// New returns a Reporter. It starts nothing.
func New(o Options) *Reporter {
	alerter := alerts.New(alerts.Options{Node: o.Node, Log: o.Log, Runner: o.Programs})
	source := metrics.Source{
		Version:   version.Number(),
		Status:    o.Status.Status,
		Links:     o.Status.Links,
		Directors: o.Status.Directors,
		Alerts:    alerter.Counts,
		Checks:    o.Checks,
	}
	return &Reporter{Alerts: alerter, Metrics: metrics.New(source), options: o}
}

// Close sends the last alerts, and waits at most two seconds for that.
func (rep *Reporter) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), alertCloseTimeout)
	defer cancel()
	rep.Alerts.Close(ctx)
}

// TestAlerts sends a test message with the named alert, or with all alerts if name is empty.
func (rep *Reporter) TestAlerts(ctx context.Context, name, by string) ([]control.AlertTested, error) {
	if rep.options.Witness {
		return nil, control.Errorf(api.CodeNoPermission, "a witness does not send alerts: run this command on a node")
	}
	results, err := rep.Alerts.Test(ctx, name, by)
	if errors.Is(err, alerts.ErrNoAlert) {
		return nil, control.NotFound("%v", err)
	}
	for i, r := range results {
		results[i].Error = rep.options.Censor.Clean(r.Error)
	}
	return results, err
}

// write writes a notice to the log.
func (rep *Reporter) write(n api.Notice) {
	level := slog.LevelInfo
	switch n.Level {
	case api.LevelWarn:
		level = slog.LevelWarn
	case api.LevelError:
		level = slog.LevelError
	}
	var attrs []any
	for _, a := range [][2]string{{"kind", string(n.Kind)}, {"group", n.Group}, {"resource", n.Resource}, {"by", n.By},
		{"output", string(n.Output)}} {
		if a[1] != "" {
			attrs = append(attrs, a[0], a[1])
		}
	}
	rep.options.Log.Log(context.Background(), level, n.Text, attrs...)
}

// OnDirectorEvent reports a director's event. Every node checks the servers, but only the active one adds
// to the history.
func (rep *Reporter) OnDirectorEvent(e director.Event) {
	e.Text = rep.options.Censor.Clean(e.Text)
	e.Output = rep.options.Censor.CleanOutput(e.Output)
	n := api.Notice{Timestamp: time.Now().UnixMilli(), Level: api.NoticeLevel(e.Level), Kind: api.NoticeKind(e.Kind),
		Node: rep.options.Node, Group: e.Group, Resource: e.Resource, Text: e.Text, Output: e.Output}
	if e.Kind == director.EventDrifted {
		rep.Metrics.CountRepair(e.Director)
	}
	if !e.Active {
		rep.options.Log.Debug("on standby: "+e.Text, "group", e.Group, "resource", e.Resource)
		return
	}
	rep.options.Journal.Append(n)
	rep.write(n)
	if event, ok := alerts.FromDirector(e, rep.options.Node); ok {
		rep.Alerts.Send(event)
	}
}
