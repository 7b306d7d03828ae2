package rehearsal

import (
	"context"
	"encoding/json"
	"os"
	"slices"

	"haven/agents"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock/sysclock"
	"haven/readiness/internal/sandbox"
	"haven/resources"
)

// Command is the first argument with which a program that calls [Run] executes itself.
const Command = sandbox.Command

// task is what enters the sandbox.
type task struct {
	Plan
	HostsLines string // see missingHostsLines
}

// Node has what the daemon runs resources with.
type Node struct {
	// Agents returns the node's agents. They keep their state in runDir, which is empty.
	Agents func(p Plan, runDir string) *agents.Registry
	// CheckTypes is as in resources.Options.
	CheckTypes map[config.CheckType]checks.Constructor
}

// Main is the program inside the sandbox, and returns its exit code. Call it before anything else if the first argument
// is [Command], and pass the second argument as stage.
func Main(stage string, n Node) int {
	return sandbox.Main(stage, func(input json.RawMessage) (any, error) {
		var p task
		if err := json.Unmarshal(input, &p); err != nil {
			return nil, err
		}
		runDir, err := os.MkdirTemp("/dev/shm", "haven-")
		if err != nil {
			return nil, err
		}

		addHostsLines(p.HostsLines)

		// The manager is not closed: everything ends with the sandbox.
		run := &groupRun{plan: p.Plan, registry: n.Agents(p.Plan, runDir), results: make(chan protocol.Result, 1)}
		run.networkAttempts = sandbox.NetworkAttempts
		run.manager = resources.New(resources.Options{
			Node:        p.Node,
			Boot:        "rehearsal",
			Registry:    run.registry,
			Dir:         runDir,
			Deliver:     run.deliver,
			Now:         sysclock.Now,
			CheckTypes:  n.CheckTypes,
			NoteFailure: func(kind agents.FailureKind) { run.lastFailure = kind },
		})
		run.manager.SetNodeLease(resources.Forever)
		go run.manager.BoundLogs(context.Background())
		go run.idle.run()
		return run.rehearse(), nil
	})
}

// groupRun takes a group through its operations, one at a time. It stands in for the core, and so runs no hooks.
type groupRun struct {
	plan     Plan
	registry *agents.Registry
	idle     idleClock
	manager  *resources.Manager
	results  chan protocol.Result
	lastID   uint64

	networkAttempts func() uint64 // see sandbox.NetworkAttempts

	lastFailure agents.FailureKind // of the newest operation; valid once its result has arrived
	// isNetworkBusy is true if a running service keeps trying the network, so that further attempts may come from that
	// service.
	isNetworkBusy bool
	report        report
}

func (g *groupRun) deliver(event protocol.Event) {
	if result, ok := event.(protocol.Result); ok {
		g.results <- result
	}
}

// report is what leaves the sandbox.
type report struct {
	Result
	SocketDirs []string // directories in the sandbox, which the node may lack
	Programs   []string // that the failed resources need
}

// rehearse starts all resources, even after a failure: a resource that fails in every sandbox must not hide the later
// resources.
func (g *groupRun) rehearse() report {
	var attempts []*attempt
	for i := range g.plan.Resources {
		a := g.newAttempt(i)
		attempts = append(attempts, a)
		g.note(a.run())
	}
	g.report.Footprint.Ports = servicePorts()
	sockets, _ := os.ReadFile("/proc/net/unix") // without the sockets the footprint is only smaller
	g.report.SocketDirs = socketDirs(string(sockets))

	for _, a := range attempts {
		if !g.hasFailed() {
			g.note(a.verify())
		}
	}
	for _, a := range slices.Backward(attempts) {
		if !g.hasFailed() {
			g.note(a.stop())
		}
	}
	return g.report
}

// note adds a failure to the report, unless it is nil.
func (g *groupRun) note(failure *api.RehearsalFailure) {
	if failure != nil {
		g.report.Failures = append(g.report.Failures, *failure)
	}
}

func (g *groupRun) hasFailed() bool { return len(g.report.Failures) > 0 }
