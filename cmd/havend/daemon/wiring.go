package daemon

import (
	"errors"
	"fmt"
	"path/filepath"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/incidents"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
	"haven/cmd/havend/internal/tickle"
	"haven/control/server"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/membership"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/store"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal"
	"haven/readiness/rehearsal/scheduler"
	"haven/resources"
)

// initCore opens the store and makes the core. After an error the store is closed.
func (d *daemon) initCore(lease clock.Instant) error {
	s := d.settings
	var file *startup.Files
	var err error
	if !store.Exists(s.StateDir) { // a machine that cannot become a node gets no store
		file, err = s.LoadFirst()
		if err != nil {
			return err
		}
	}

	stored, delay, err := d.openStore()
	switch {
	case errors.Is(err, store.ErrInUse):
		return err
	case errors.Is(err, store.ErrOlderFormat), errors.Is(err, store.ErrNewerFormat):
		return startup.TemporaryError{What: "cannot use its state directory", Cause: err}
	case errors.Is(err, store.ErrDamaged):
		err = fmt.Errorf("%w; if another node has the cluster state, move that file aside, and this node will fetch it again", err)
		return startup.TemporaryError{What: "is waiting for its state directory", Cause: err}
	case err != nil:
		return startup.TemporaryError{What: "is waiting for its disk, and cannot join the cluster until it works", Cause: err}
	}

	d.start = startID(sysclock.Now().Boot)
	state, err := s.Resume(file, protocol.Options{
		Boot:          d.boot,
		RunID:         d.start,
		Stored:        stored,
		NodeLease:     lease,
		WatchdogOpen:  d.guard.Inherited(),
		StoreDelay:    int64(delay),
		AwaitHardware: true, LastAlive: d.lastAlive(), Roles: resources.LoadRoles(s.RunDir, d.boot),
		Holdings: resources.LoadHoldings(s.RunDir, d.boot),
	})
	if err == nil {
		err = s.CheckKeyKind(state)
	}
	if err != nil {
		_ = d.store.Close()
		return err
	}

	s.KnownNode = state.Node
	d.core = state.Core
	d.startConfig = state.Core.Config()
	d.fromStore = state.File == nil
	d.agents = s.ConfigSource().Agents(state.Node, state.IsWitness())
	d.self = &identity{
		node:     state.Node,
		registry: d.agents.Registry,
		keys:     state.Keys,
		witness:  state.IsWitness(),
	}
	if state.File != nil {
		logWarnings(d.log, state.File.Warnings)
	}
	return nil
}

// journalLength is the number of notices in the history.
const journalLength = 5000

// makeLoop creates the event loop with its inputs and outputs.
func (d *daemon) makeLoop() {
	d.eventLoop = &eventLoop{daemon: d, alive: sdnotify.NewWatchdog()}
	d.published = published.New(d.self.node)
	d.problems = &problemCollector{node: d.self.node, censor: d.censor, deliver: d.inbox.put}
	d.requests = &requestQueue{
		self:    d.self,
		start:   d.start,
		inbox:   d.inbox,
		replies: map[string]chan api.RequestResult{},
	}
	d.peers = &peers.Client{Node: d.self.node, Published: d.published}
	d.receiver = &receiver{
		log:         d.log,
		inbox:       d.inbox,
		published:   d.published,
		peers:       d.peers,
		longPackets: make(chan *membership.Message, 8),
	}
	d.reporter = &reporter{
		self:    d.self,
		log:     d.log,
		censor:  d.censor,
		journal: server.NewJournal(journalLength),
	}
}

func (d *daemon) makeConfigFile() {
	options := configfile.Options{
		Path:               d.settings.ConfigFile,
		HeartbeatDir:       d.settings.HeartbeatDir,
		SplitBrainAccepted: d.settings.SplitBrain != "",
		StateDir:           d.settings.StateDir,
	}
	d.file = configfile.New(options, d.self.node, d.log, d.problems.setter("file"))
}

// makeServices creates the parts that answer operators and other daemons. It needs the resource manager and the
// directors.
func (d *daemon) makeServices() {
	d.exits = &peerExits{
		self:      d.self,
		censor:    d.censor,
		published: d.published,
		peers:     d.peers,
		reporter:  d.reporter,
		reasons:   map[string]string{},
	}
	d.keys = keys.NewManager(keys.Options{
		Settings:  d.settings,
		Node:      d.self.node,
		Witness:   d.self.witness,
		Boot:      d.boot,
		Ring:      d.self.keys,
		Log:       d.log,
		Report:    d.problems.setter("keys"),
		Published: d.published,
		Peers:     d.peers,
		Links:     func() []membership.LinkStatus { return d.members.Links() },
	})
	d.survey = &survey{
		self:         d.self,
		published:    d.published,
		peers:        d.peers,
		examine:      d.examine,
		report:       d.problems.setter("survey"),
		risksChanged: d.agents.RisksChanged,
	}
	d.rehearsals = scheduler.New(scheduler.Options{
		Node:         d.self.node,
		Boot:         d.boot,
		Dir:          filepath.Join(d.settings.StateDir, "evidence"),
		HeartbeatDir: d.settings.HeartbeatDir,
		Registry:     d.self.registry,
		Log:          d.log,
		Censor:       d.censor,
		Published:    d.published,
		Gate:         &d.gate,
		Sandbox:      rehearsal.Run,
		Call:         d.peers.Call,
		Deliver:      d.inbox.put,
		Report:       d.problems.setter("rehearsals"),
	})
	d.instances = d.newInstances()
	d.files = filecompare.New(filecompare.Options{
		Node:      d.self.node,
		StateDir:  d.settings.StateDir,
		Log:       d.log,
		Published: d.published,
		Call:      d.peers.Call,
		Report:    d.problems.setter("files"),
		Record:    d.reporter.journal.Append,
		Rehearsed: d.rehearsals.Usage,
		Replaced:  d.instances.FilesReplaced,
	})
	d.checker = &configcheck.Checker{
		Node:      d.self.node,
		Witness:   d.self.witness,
		Listen:    d.settings.Listen,
		Manager:   d.manager,
		Published: d.published,
		Peers:     d.peers,
	}
	d.configurator = &configurator{
		settings:    d.settings,
		self:        d.self,
		startConfig: d.startConfig,
		log:         d.log,
		published:   d.published,
		requests:    d.requests,
		peers:       d.peers,
		keys:        d.keys,
		file:        d.file,
		directors:   d.directors,
		checker:     d.checker,
	}
	d.admission = &admission{
		settings:     d.settings,
		self:         d.self,
		log:          d.log,
		published:    d.published,
		requests:     d.requests,
		peers:        d.peers,
		file:         d.file,
		configurator: d.configurator,
	}

	d.incidents = incidents.New(incidents.Options{
		File:      filepath.Join(d.settings.StateDir, "incidents.json"),
		Log:       d.log,
		Published: d.published,
		Peers:     d.peers,
		Alerts:    d.reporter.alerts,
		Record:    d.reporter.journal.Append,
		Request:   d.requests.Request,
	})

	d.connections = tickle.New(tickle.Options{Node: d.self.node, Log: d.log, Published: d.published, Call: d.peers.Call})

	d.admission.host = d.newHost()
	d.agentCalls = d.newAgentCalls()
	d.peers.Endpoint = d.newEndpoint(d.self.node)
}
