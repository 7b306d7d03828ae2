package main

import (
	"context"
	"errors"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/alerts"
	"haven/director"
	"haven/resources"
)

// alertCloseTimeout is how long shutdown waits for the last alerts to be sent.
const alertCloseTimeout = 2 * time.Second

func (d *daemon) makeAlerts(node string) {
	d.alerts = alerts.New(alerts.Options{Node: node, Log: d.log,
		Runner: resources.Programs{Dir: d.settings.runDir, Boot: d.boot, Purpose: "alert"}})
	d.notices = alerts.NewNotices(node, d.moved)
}

// keepAlerts only registers the shutdown: no alert is sent before startOperations.
func (d *daemon) keepAlerts(context.Context) (func(), error) {
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), alertCloseTimeout)
		defer cancel()
		d.alerts.Close(ctx)
	}, nil
}

// alertNotice sends the alerts for a local notice. Those for log entries follow in alertStatus.
func (d *daemon) alertNotice(n api.Notice) {
	for _, e := range d.notices.FromNotice(n) {
		d.alerts.Send(e)
	}
}

// alertStatus sends the alerts for log entries, if this node is responsible for them.
func (d *daemon) alertStatus(s *api.Status) {
	for _, e := range d.notices.FromStatus(s) {
		d.alerts.Send(e)
	}
}

// alertDirector handles a director's event. Only the active director sends alerts.
func (d *daemon) alertDirector(e director.Event) {
	if e.Kind == director.EventDrifted {
		d.metrics.Repaired(e.Director)
	}
	if e.Kind == director.EventLeft {
		d.alerts.Forget(alerts.DirectorsOf("") + e.Resource + "\n")
	}
	if e.Active {
		d.alerts.Send(alerts.FromDirector(e, d.source.Node))
	}
}

// moved is called when a group has moved or was released. From then on another node sends the
// alerts of its directors.
func (d *daemon) moved(group, from, to string) {
	if to != "" {
		d.metrics.Moved(group)
	}
	if from == d.source.Node {
		d.alerts.Forget(alerts.DirectorsOf(group))
	}
}

func (d *daemon) testAlerts(ctx context.Context, name, by string) ([]control.AlertTested, error) {
	if d.source.witness {
		return nil, control.Errorf(api.CodeNoPermission, "a witness sends no alerts: run this on a node")
	}
	results, err := d.alerts.Test(ctx, name, by)
	if errors.Is(err, alerts.ErrNoAlert) {
		return nil, control.NotFound("%v", err)
	}
	var tested []control.AlertTested
	for _, r := range results {
		r.Error = d.censor.clean(r.Error)
		tested = append(tested, control.AlertTested(r))
	}
	return tested, err
}
