package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/admission"
	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/instances"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/reporting"
	"haven/control"
	"haven/control/page"
	"haven/control/server"
	"haven/internal/process"
	"haven/readiness/diagnosis"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal/scheduler"
)

// controlAPI combines the services into a server.Daemon.
type controlAPI struct {
	*reporting.StatusSource
	*configurator.Configurator
	*admission.Admission
	*keys.Manager
	*diagnosis.Service
	*scheduler.Scheduler
	*instances.Supervisor
	*agentService
	*databaseService
	*agentRelay

	requests *eventloop.Requests
	feed     *eventloop.Feed
	files    *filecompare.Service
	inspect  func()
}

// Status inspects the hostname and the key file first, because an operator who has just changed either will look at the
// status next. And a client that has read a status may read the history next, so the history must not be behind.
func (c controlAPI) Status() api.Status {
	c.inspect()
	s := c.StatusSource.Status()
	c.feed.CatchUp()
	return s
}

func (c controlAPI) Request(ctx context.Context, req api.Request) (api.RequestResult, error) {
	return c.requests.Request(ctx, req)
}

func (c controlAPI) CopyFiles(ctx context.Context, r control.FilesRequest) ([]control.FilesCopy, error) {
	return c.files.CopyFiles(ctx, r)
}

// addAPI builds the server of the control socket, the status page, and the two TCP ports. None of them listens yet.
func (s *services) addAPI(x *executors, r *reports) {
	n := s.node
	metrics := r.reporter.Metrics
	s.api = server.New(server.Options{
		Daemon: controlAPI{
			StatusSource:    r.status,
			Configurator:    s.configurator,
			Admission:       s.admission,
			Manager:         s.keys,
			Service:         s.diagnosis,
			Scheduler:       s.rehearsals,
			Supervisor:      s.instances,
			agentService:    &agentService{node: n.name, registry: x.agents.Registry, published: n.published, testCheck: x.manager.TestCheck},
			databaseService: s.databases,
			agentRelay:      s.relay,
			requests:        n.requests,
			feed:            n.feed,
			files:           s.files,
			inspect:         onDemand(s.machine.inspectIdentity),
		},
		Journal:    r.journal,
		Log:        n.log,
		TestAlerts: r.reporter.TestAlerts,
		Metrics:    metrics.Handler(),
	})
	facts := page.Source{Report: s.api.Report, History: s.api.History, Directors: r.status.Directors, Now: time.Now}
	s.api.HandlePage(page.New(facts), page.Redacted(facts))
	s.ports.Page = server.NewPort("the status page", "GET /", page.Public(facts, s.api.PublicAPI(), n.published.PageNames), n.log)
	s.ports.Metrics = server.NewPort("metrics", "GET /metrics", server.Throttle(metrics.Handler()), n.log)
}

// listenRetryInterval is the time between two attempts to open the control socket.
const listenRetryInterval = time.Second

// startControl serves the control socket. It fails only if another daemon has the socket.
func (s *services) startControl(ctx context.Context) (func(), error) {
	n := s.node
	listener, err := server.Listen(n.settings.Socket)
	if errors.Is(err, server.ErrInUse) {
		return nil, err
	}
	return background(func(ctx context.Context) {
		if err != nil {
			n.log.Error("cannot open the control socket: haven commands fail on this node until that is fixed; havend keeps running",
				"error", err)
		}
		for err != nil {
			if process.Pause(ctx, listenRetryInterval) != nil {
				return
			}
			listener, err = server.Listen(n.settings.Socket)
		}
		if err := s.api.Serve(ctx, listener); err != nil {
			n.fail(fmt.Errorf("serve the control socket: %w", err))
		}
	})(ctx)
}
