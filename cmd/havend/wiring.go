package main

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control/server"
	"haven/membership"
)

// journalLength is the number of notices in the history.
const journalLength = 5000

// makeLoop creates the event loop with its inputs and outputs.
func (d *daemon) makeLoop() {
	d.eventLoop = &eventLoop{daemon: d}
	d.view = &view{
		self:    d.self,
		changed: make(chan struct{}),
	}
	d.orders = &orderQueue{
		self:    d.self,
		start:   d.start,
		inbox:   d.inbox,
		replies: map[string]chan api.OrderResult{},
	}
	d.peers = &peerClient{
		self: d.self,
		view: d.view,
	}
	d.receiver = &receiver{
		log:         d.log,
		inbox:       d.inbox,
		view:        d.view,
		peers:       d.peers,
		longPackets: make(chan membership.Message, 8),
	}
	d.reporter = &reporter{
		self:    d.self,
		log:     d.log,
		censor:  d.censor,
		journal: server.NewJournal(journalLength),
	}
}

func (d *daemon) makeConfigFile() {
	options := Options{
		Path:               d.settings.ConfigFile,
		HeartbeatDir:       d.settings.HeartbeatDir,
		SplitBrainAccepted: d.settings.splitBrain != "",
		StateDir:           d.settings.stateDir,
	}
	d.file = New(options, d.self.node, d.log, func(f api.FileStatus) {
		d.deliver(protocol.FileChecked{File: f})
	})
}

// makeServices creates what answers operators and other daemons. It needs the resource manager and the directors.
func (d *daemon) makeServices() {
	d.exits = &peerExits{
		self:     d.self,
		censor:   d.censor,
		view:     d.view,
		peers:    d.peers,
		reporter: d.reporter,
		reasons:  map[string]string{},
	}
	d.keys = &keyManager{
		settings: d.settings,
		self:     d.self,
		boot:     d.boot,
		log:      d.log,
		inbox:    d.inbox,
		view:     d.view,
		peers:    d.peers,
		links:    func() []membership.LinkStatus { return d.members.Links() },
	}
	d.configurator = &configurator{
		settings:    d.settings,
		self:        d.self,
		startConfig: d.startConfig,
		log:         d.log,
		view:        d.view,
		orders:      d.orders,
		peers:       d.peers,
		keys:        d.keys,
		file:        d.file,
		directors:   d.directors,
		manager:     d.manager,
	}
	d.admission = &admission{
		settings:     d.settings,
		self:         d.self,
		log:          d.log,
		view:         d.view,
		orders:       d.orders,
		peers:        d.peers,
		file:         d.file,
		configurator: d.configurator,
	}

	d.keys.keeper = d.keys.newKeeper()
	d.admission.host = d.newHost()
	d.peers.rpc = d.newEndpoint(d.self.node)
}
