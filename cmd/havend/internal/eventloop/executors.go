package eventloop

import (
	"net/netip"
	"time"

	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/clock"
	"haven/membership"
)

// Executors are the parts that carry out the core's effects, which package protocol describes. The loop calls them
// itself, so none of their methods may wait for a disk, the network or a program. They answer through the Inbox.
//
// Each executor has been given the initial configuration. A part that only informs the operator does not belong here,
// but subscribes to the Feed.
type Executors struct {
	Network    Network
	Calls      Calls
	Resources  Resources
	Databases  Databases
	Units      Units
	Fencer     Fencer
	Watchdog   Watchdog
	Supervisor Supervisor

	Store      func(protocol.Store)
	SaveLease  func(until clock.Instant) // for a daemon that restarts within this boot
	QueueHook  func(protocol.Effect)     // takes RunHook, KeepRole, KeepHolding and Configured, in order
	UpdateFile func(protocol.Configured) // keeps this node's configuration file up to date
	Ping       func(hosts []string)      // sets the hosts to ping
	LimitDrain func(netip.Addr, time.Duration)
}

// Network carries the packets between the daemons. See membership.Membership.
type Network interface {
	Messages() <-chan *membership.Message
	SendLatest(to, topic string, payload []byte)
	DropQueued()
	PingMachine(node string, answered func())
	SetNodes([]config.Node) error
	SetFormerAddresses(byNode map[string][]string)
	SetKeepalive(time.Duration)
}

// Calls takes the packets of remote procedure calls, which bypass the core. See rpc.Endpoint.
type Calls interface {
	Receive(from string, trusted bool, packet []byte)
}

// Resources runs the operations of the resource agents. See resources.Manager.
type Resources interface {
	Run(protocol.Operation)
	Cancel(id uint64)
	Kill(group string, resources []config.Resource)
	SetNodeLease(until clock.Instant)
	SetLifetime(group string, kind protocol.Lifetime)
	SetGrace(time.Duration)
	SampleCopies(number int64)
	PermitConnection(storage string, connection replication.Connection)
	WatchClaims(protocol.WatchClaims)
	Announce(group string)
}

// Databases manages this node's servers of replicated databases.
type Databases interface {
	Configure(*config.Cluster)
	Assign(group string, r config.Resource, task replication.Task)
	Dismiss(group string)
}

// Units works on the systemd units of the services that run on all nodes. See units.Executor.
type Units interface {
	Keep(protocol.KeepUnit)
	Watch(protocol.WatchUnit)
	Start(protocol.StartUnit)
	Restart(protocol.RestartUnit)
	Examine(protocol.ExamineUnits)
}

// Fencer switches other nodes off. See fencing.Fencer.
type Fencer interface {
	Configure(config.Cluster)
	Fence(protocol.Fence)
	QueryPower(protocol.QueryPower)
	Cancel(id uint64)
}

// Watchdog resets this node unless it is fed. See watchdog.Guard.
type Watchdog interface {
	Arm(config.Watchdog)
	Feed(until clock.Instant)
	Reset()
	Starve()
	Disarm()
}

// Supervisor restarts a daemon whose loop has stalled. See sdnotify.Watchdog.
type Supervisor interface {
	SetDeadtime(time.Duration)
	// Tick is called in each round with the time that the core may sleep, and returns the time that the loop may sleep.
	Tick(sleep time.Duration) time.Duration
}

// execute hands an effect to its executor.
//
//nolint:gocyclo // one case for each effect
func (l *Loop) execute(effect protocol.Effect) {
	x := &l.executors
	switch e := effect.(type) {
	case protocol.Store:
		x.Store(e)
	case protocol.Operate:
		x.Resources.Run(e.Operation)
	case protocol.Cancel:
		x.Resources.Cancel(e.ID)
		x.Fencer.Cancel(e.ID)
	case protocol.Kill:
		x.Resources.Kill(e.Group, e.Resources)
	case protocol.RunHook, protocol.KeepRole, protocol.KeepHolding:
		x.QueueHook(effect)
	case protocol.Replicate:
		l.replicate(e)
	case protocol.KeepUnit:
		x.Units.Keep(e)
	case protocol.WatchUnit:
		x.Units.Watch(e)
	case protocol.StartUnit:
		x.Units.Start(e)
	case protocol.RestartUnit:
		x.Units.Restart(e)
	case protocol.ExamineUnits:
		x.Units.Examine(e)
	case protocol.Fence:
		x.Fencer.Fence(e)
	case protocol.QueryPower:
		x.Fencer.QueryPower(e)
	case protocol.PingMachine:
		x.Network.PingMachine(e.Node, func() { l.options.Inbox.Put(protocol.MachineAnswered(e)) })
	case protocol.NodeLease:
		x.Resources.SetNodeLease(e.Until)
		x.SaveLease(e.Until)
	case protocol.SetLifetime:
		x.Resources.SetLifetime(e.Group, e.Kind)
	case protocol.LimitDrain:
		x.LimitDrain(e.Address, e.Limit)
	case protocol.Arm:
		x.Watchdog.Arm(e.Watchdog)
	case protocol.Feed:
		x.Watchdog.Feed(e.Until)
	case protocol.Reset:
		x.Watchdog.Reset()
	case protocol.Starve:
		x.Watchdog.Starve()
	case protocol.Disarm:
		x.Watchdog.Disarm()
	case protocol.Members:
		x.Network.SetFormerAddresses(e.Former)
		if err := x.Network.SetNodes(e.Nodes); err != nil {
			l.options.Log.Error("cannot use the new list of nodes; keeping the previous one. Check [nodes]", "error", err)
		}
	case protocol.Timing:
		l.published.SetDeadtime(e.Deadtime)
		x.Network.SetKeepalive(e.Keepalive)
		x.Resources.SetGrace(e.Grace)
		x.Supervisor.SetDeadtime(e.Deadtime)
	case protocol.Configured:
		x.UpdateFile(e)
		x.QueueHook(effect)
	case protocol.SampleCopies:
		x.Resources.SampleCopies(e.Number)
	case protocol.PermitConnection:
		x.Resources.PermitConnection(e.Storage, e.Connection)
	case protocol.WatchClaims:
		x.Resources.WatchClaims(e)
	case protocol.Announce:
		x.Resources.Announce(e.Group)
	}
}

// replicate gives a database server its task.
func (l *Loop) replicate(e protocol.Replicate) {
	databases := l.executors.Databases
	if e.Gone {
		databases.Dismiss(e.Group)
		return
	}
	databases.Configure(new(l.core.Config())) // the group may be newer than the last status
	databases.Assign(e.Group, e.Resource, e.Task)
}

// configure gives the executors a new configuration.
func (l *Loop) configure(c *config.Cluster) {
	l.executors.Databases.Configure(c)
	l.executors.Fencer.Configure(*c)
	l.executors.Ping(c.Ping)
}
