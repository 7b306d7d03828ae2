package daemon

import (
	"context"

	"haven/agents/ipvs/director/status"
	"haven/checks"
	"haven/cmd/havend/internal/reporting"
	"haven/control/server"
)

// reports holds the parts that tell the operator what happens.
type reports struct {
	node     *node
	journal  *server.Journal
	exits    *reporting.PeerExits
	status   *reporting.StatusSource
	reporter *reporting.Reporter
}

// newReports builds the reports. They read from the executors only after those have started.
func newReports(n *node, x *executors) *reports {
	r := &reports{node: n, journal: reporting.NewJournal()}
	r.exits = &reporting.PeerExits{
		Node:      n.name,
		Censor:    n.censor,
		Published: n.published,
		Notify:    func(to, method, arg string) { x.peers.Endpoint.Notify(to, method, arg) },
		Record:    r.journal.Append,
	}
	r.status = reporting.NewStatusSource(reporting.StatusOptions{
		Node:      n.name,
		Unit:      n.unit(),
		Censor:    n.censor,
		Published: n.published,
		Problems:  n.problems,
		Exits:     r.exits,
		Links:     x.links,
		Directors: func() []status.Director { return x.directors.Status() },
	})
	r.reporter = reporting.New(reporting.Options{
		Node:     n.name,
		Witness:  n.witness,
		Log:      n.log,
		Censor:   n.censor,
		Programs: n.programs("alert"),
		Journal:  r.journal,
		Status:   r.status,
		Checks:   func() checks.Stats { return x.directors.engine.Stats() },
	})
	return r
}

// enableAlerts lets the alerts be sent. Some run programs, so it must follow executors.startOperations.
func (r *reports) enableAlerts(context.Context) (func(), error) {
	r.reporter.Alerts.Configure(r.node.startConfig)
	return func() {}, nil
}

// persistHistory reads the history file, and then appends to it.
func (r *reports) persistHistory(ctx context.Context) {
	file := historyFile(r.node.settings)
	if err := r.journal.Restore(file); err != nil {
		r.node.log.Warn("cannot read the history file: showing only the history in the cluster state", "error", err)
	}
	r.journal.Persist(ctx, file)
}
