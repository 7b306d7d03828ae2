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
	d.metricsPort = server.NewPort("metrics", "GET /metrics", server.Throttle(d.reporter.metrics.Handler()), d.log)
}

func (d *daemon) startMetrics(context.Context) (func(), error) {
	d.metricsPort.Configure(d.settings.ServeAddress(d.startConfig.Metrics))
	return d.metricsPort.Close, nil
}

func (d *daemon) startPage(context.Context) (func(), error) {
	d.pagePort.Configure(d.settings.ServeAddress(d.startConfig.Page))
	return d.pagePort.Close, nil
}

// deliver passes an event to the loop, without secrets, and counts finished operations.
func (d *daemon) deliver(ev protocol.Event) {
	if r, ok := ev.(protocol.Result); ok {
		d.reporter.metrics.Ended(r)
	}
	d.inbox.put(d.censor.CleanEvent(ev))
}

// problems returns this daemon's local problems, which the core does not know.
func (d *daemon) problems() []health.Problem {
	all := d.machine.check(d.inspectMachine)
	for _, p := range []*server.Port{d.metricsPort, d.pagePort} {
		if text := p.Problem(); text != "" {
			all = append(all, health.Problem{
				Level: health.Warn, Text: text,
				Fix: "configure another address or port; ss -ltnp shows which process uses this one",
			})
		}
	}
	return all
}
