package daemon

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"haven/agents/ipvs/director"
	"haven/cluster/api"
	"haven/control"
	"haven/control/alerts"
	"haven/control/censor"
	"haven/control/metrics"
	"haven/control/server"
	"haven/resources"
)

// reporter distributes notices to the history, the alerts, the metrics and the log.
type reporter struct {
	self   *identity
	log    *slog.Logger
	censor *censor.Censor

	journal *server.Journal
	alerts  *alerts.Alerter
	notices *alerts.Notices
	metrics *metrics.Metrics
}

// alertCloseTimeout is how long shutdown waits for the last alerts to be sent.
const alertCloseTimeout = 2 * time.Second

func (d *daemon) makeAlerts(node string) {
	d.reporter.alerts = alerts.New(alerts.Options{Node: node, Log: d.log,
		Runner: resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "alert"}})
	d.reporter.notices = alerts.NewNotices(node, func(group string) { d.reporter.metrics.CountMove(group) })
}

// startAlerts only registers the shutdown: no alert is sent before startOperations.
func (rep *reporter) startAlerts(context.Context) (func(), error) {
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), alertCloseTimeout)
		defer cancel()
		rep.alerts.Close(ctx)
	}, nil
}

// alertNotice sends the alerts for a local notice. The alerts for log entries follow in alertStatus.
func (rep *reporter) alertNotice(n api.Notice) {
	for _, e := range rep.notices.FromNotice(n) {
		rep.alerts.Send(e)
	}
}

// alertStatus counts the failovers, and sends the alerts for log entries if this node is responsible for them.
func (rep *reporter) alertStatus(s *api.Status) {
	rep.metrics.ObserveStatus(s)
	for _, e := range rep.notices.FromStatus(s) {
		rep.alerts.Send(e)
	}
}

func (rep *reporter) testAlerts(ctx context.Context, name, by string) ([]control.AlertTested, error) {
	if rep.self.witness {
		return nil, control.Errorf(api.CodeNoPermission, "a witness does not send alerts: run this command on a node")
	}
	results, err := rep.alerts.Test(ctx, name, by)
	if errors.Is(err, alerts.ErrNoAlert) {
		return nil, control.NotFound("%v", err)
	}
	for i, r := range results {
		results[i].Error = rep.censor.Clean(r.Error)
	}
	return results, err
}

// note adds a notice to the history, the alerts and the log.
func (rep *reporter) note(n api.Notice) {
	rep.journal.Append(n)
	rep.alertNotice(n)
	rep.metrics.ObserveNotice(n)
	rep.write(n)
}

// write writes a notice to the log.
func (rep *reporter) write(n api.Notice) {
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
	rep.log.Log(context.Background(), level, n.Text, attrs...)
}

// record adds notices that were derived from the status to the history and the alerts. Their causes are logged already.
func (rep *reporter) record(notices []api.Notice) {
	for _, n := range api.Summarize(notices) {
		rep.journal.Append(n)
		rep.alertNotice(n)
	}
}

// onDirectorEvent reports a director's event. Every node checks the servers, but only the active one adds
// to the history.
func (rep *reporter) onDirectorEvent(e director.Event) {
	e.Text = rep.censor.Clean(e.Text)
	e.Output = rep.censor.CleanOutput(e.Output)
	n := api.Notice{Timestamp: time.Now().UnixMilli(), Level: api.NoticeLevel(e.Level), Kind: api.NoticeKind(e.Kind),
		Node: rep.self.node, Group: e.Group, Resource: e.Resource, Text: e.Text, Output: e.Output}
	if e.Kind == director.EventDrifted {
		rep.metrics.CountRepair(e.Director)
	}
	if !e.Active {
		rep.log.Debug("on standby: "+e.Text, "group", e.Group, "resource", e.Resource)
		return
	}
	rep.journal.Append(n)
	rep.write(n)
	if event, ok := alerts.FromDirector(e, rep.self.node); ok {
		rep.alerts.Send(event)
	}
}
