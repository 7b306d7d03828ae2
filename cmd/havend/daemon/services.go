package daemon

import (
	"context"
	"path/filepath"
	"slices"

	"haven/cmd/havend/internal/admission"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/incidents"
	"haven/cmd/havend/internal/instances"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/reporting"
	"haven/cmd/havend/internal/tickle"
	"haven/control/server"
	"haven/membership"
	"haven/membership/rpc"
	"haven/problem"
	"haven/readiness/diagnosis"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal"
	"haven/readiness/rehearsal/scheduler"
)

// services holds the parts that answer operators and other daemons. No failover waits for them.
type services struct {
	node *node

	keys         *keys.Manager
	checker      *configcheck.Checker
	configurator *configurator.Configurator
	admission    *admission.Admission
	instances    *instances.Supervisor
	incidents    *incidents.Keeper
	connections  *tickle.Tracker
	databases    *databaseService
	relay        *agentRelay

	diagnosis  *diagnosis.Service
	survey     *diagnosis.Survey
	rehearsals *scheduler.Scheduler
	files      *filecompare.Service
	machine    *machineWatch

	api         *server.Server
	ports       *reporting.Ports
	subscribers []reporting.Subscriber
}

// newServices builds the services. initial is the state before the loop's first step.
func newServices(n *node, x *executors, r *reports, initial *eventloop.Snapshot) *services {
	s := &services{
		node:        n,
		instances:   newInstances(n, x.peers, r.journal.Append),
		connections: tickle.New(tickle.Options{Node: n.name, Log: n.log, Published: n.published, Call: x.peers.Call}),
		databases:   &databaseService{node: n.name, agent: x.agents.Databases},
		relay:       newAgentRelay(n, x.peers),
	}
	s.incidents = incidents.New(incidents.Options{
		File:      filepath.Join(n.settings.StateDir, "incidents.json"),
		Log:       n.log,
		Published: n.published,
		Peers:     x.peers,
		Alerts:    r.reporter.Alerts,
		Record:    r.journal.Append,
		Request:   n.requests.Request,
	})
	s.addAdministration(x)
	s.addReadiness(x, r)

	s.ports = &reporting.Ports{Address: n.settings.ServeAddress}
	s.machine = &machineWatch{node: n, keys: s.keys, ports: s.ports}
	s.addAPI(x, r)
	s.subscribers = r.reporter.Subscribers(initial, s.ports)
	x.peers.Endpoint = s.newEndpoint(r.exits, func(to string, packet []byte) { x.members.Send(to, packet) })
	return s
}

// addAdministration builds the services that change the cluster's keys, configuration and members.
func (s *services) addAdministration(x *executors) {
	n := s.node
	s.keys = keys.NewManager(keys.Options{
		Settings:  n.settings,
		Node:      n.name,
		Witness:   n.witness,
		Boot:      n.boot,
		Ring:      n.keys,
		Log:       n.log,
		Report:    n.problems.Setter("keys"),
		Published: n.published,
		Peers:     x.peers,
		Links:     x.links,
	})
	s.checker = &configcheck.Checker{
		Node:      n.name,
		Witness:   n.witness,
		Listen:    n.settings.Listen,
		Manager:   x.manager,
		Published: n.published,
		Peers:     x.peers,
	}
	s.configurator = &configurator.Configurator{
		Node:            n.name,
		Witness:         n.witness,
		Settings:        n.settings,
		StartConfig:     n.startConfig,
		Log:             n.log,
		Published:       n.published,
		Requests:        n.requests,
		Peers:           x.peers,
		File:            x.file,
		Checker:         s.checker,
		ReloadKeys:      s.keys.ReloadKeys,
		ReloadDirectors: x.directors.Reload,
	}
	s.admission = admission.New(admission.Options{
		Node:       n.name,
		Witness:    n.witness,
		Settings:   n.settings,
		Keys:       n.keys,
		Log:        n.log,
		Published:  n.published,
		Configured: x.file.Active,
		Apply:      s.configurator.Apply,
		Request:    n.requests.Request,
		Call: func(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
			return x.peers.Endpoint.Call(ctx, to, method, arg)
		},
		Admit: func(guests membership.Guests) { x.members.Admit(guests) },
	})
}

// addReadiness builds the services that find out whether a failover would work.
func (s *services) addReadiness(x *executors, r *reports) {
	n := s.node
	s.diagnosis = diagnosis.New(diagnosis.Options{
		Node: diagnosis.Node{
			Name:               n.name,
			Unit:               n.unit(),
			Boot:               n.boot,
			Witness:            n.witness,
			RunDir:             n.settings.RunDir,
			ConfigFile:         n.settings.ConfigFile,
			HeartbeatDir:       n.settings.HeartbeatDir,
			SplitBrainAccepted: n.settings.SplitBrain != "",
		},
		Published:    n.published,
		Peers:        x.peers,
		Status:       r.status.Status,
		Links:        r.status.Links,
		ConfigText:   func() string { return x.file.Active().Text },
		FileProblems: func() problem.List { return slices.Concat(x.file.CheckWitnessSecrets(), s.keys.CheckWitnessKey()) },
	})
	s.survey = s.diagnosis.NewSurvey(n.problems.Setter("survey"), x.agents.RisksChanged)
	s.rehearsals = scheduler.New(scheduler.Options{
		Node:         n.name,
		Boot:         n.boot,
		Dir:          filepath.Join(n.settings.StateDir, "evidence"),
		HeartbeatDir: n.settings.HeartbeatDir,
		Registry:     x.agents.Registry,
		Log:          n.log,
		Censor:       n.censor,
		Published:    n.published,
		Gate:         x.gate,
		Sandbox:      rehearsal.Run,
		Call:         x.peers.Call,
		Deliver:      n.inbox.Put,
		Report:       n.problems.Setter("rehearsals"),
	})
	s.files = filecompare.New(filecompare.Options{
		Node:      n.name,
		StateDir:  n.settings.StateDir,
		Log:       n.log,
		Published: n.published,
		Call:      x.peers.Call,
		Report:    n.problems.Setter("files"),
		Record:    r.journal.Append,
		Rehearsed: s.rehearsals.Usage,
		Replaced:  s.instances.FilesReplaced,
	})
}

// startSubscribers lets the subscribers follow the loop's feed. They end only when the returned function is called, so
// that they get the notices of the parts that stop earlier.
func (s *services) startSubscribers(ctx context.Context) (func(), error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	feed := s.node.feed
	for _, subscriber := range s.subscribers {
		feed.Subscribe(ctx, subscriber.Name, subscriber.Handle)
	}
	return func() {
		feed.CatchUp()
		cancel()
	}, nil
}

func (s *services) startPorts(context.Context) (func(), error) {
	s.ports.Configure(s.node.startConfig)
	return s.ports.Close, nil
}
