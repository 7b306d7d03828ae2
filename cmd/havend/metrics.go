package main

import (
	"context"

	"haven/checks"
	"haven/cluster/protocol"
	"haven/control/health"
	"haven/control/metrics"
	"haven/control/server"
	"haven/internal/version"
)

func (d *daemon) makeMetrics() {
	d.reporter.metrics = metrics.New(metrics.Source{
		Version: version.Number(), Status: d.Status, Links: d.Links, Directors: d.Directors, Alerts: d.reporter.alerts.Counts,
		Checks: func() checks.Stats { return d.directors.engine.Stats() },
	})
	d.scrapes = server.NewPort("metrics", "GET /metrics", server.Throttle(d.reporter.metrics.Handler()), d.log)
}

func (d *daemon) startMetrics(context.Context) (func(), error) {
	d.scrapes.Configure(d.settings.served(d.startConfig.Metrics))
	return d.scrapes.Close, nil
}

func (d *daemon) startPage(context.Context) (func(), error) {
	d.page.Configure(d.settings.served(d.startConfig.Page))
	return d.page.Close, nil
}

// deliver passes an event to the loop, without secrets, and counts finished operations.
func (d *daemon) deliver(ev protocol.Event) {
	if r, ok := ev.(protocol.Result); ok {
		d.reporter.metrics.Ended(r)
	}
	d.inbox.put(d.censor.event(ev))
}

// problems returns this daemon's local problems, which the core does not know.
func (d *daemon) problems() []health.Problem {
	all := d.machine.check(d.inspectMachine)
	for _, p := range []*server.Port{d.scrapes, d.page} {
		if text := p.Problem(); text != "" {
			all = append(all, health.Problem{
				Level: health.Warn, Text: text,
				Fix: "configure another address or port; ss -ltnp shows which process uses this one",
			})
		}
	}
	return all
}
