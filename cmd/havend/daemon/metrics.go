package daemon

import (
	"context"

	"haven/checks"
	"haven/control/metrics"
	"haven/control/server"
	"haven/internal/version"
)

func (d *daemon) makeMetrics() {
	d.reporter.metrics = metrics.New(metrics.Source{
		Version:   version.Number(),
		Status:    d.Status,
		Links:     d.Links,
		Directors: d.Directors,
		Alerts:    d.reporter.alerts.Counts,
		Checks:    func() checks.Stats { return d.directors.engine.Stats() },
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
