package reporting

import (
	"haven/cluster/api"
	"haven/cmd/havend/internal/eventloop"
	"haven/config"
	"haven/control/alerts"
	"haven/control/health"
	"haven/control/metrics"
	"haven/control/server"
)

// Subscriber follows the event loop's feed. Handle may block, but only one goroutine may call it.
type Subscriber struct {
	Name   string
	Handle func(eventloop.Update)
}

// Subscribers returns all that follows the feed. They have seen initial, which is the state before the loop's first
// step, and whose history is not alerted again.
func (rep *Reporter) Subscribers(initial *eventloop.Snapshot, ports *Ports) []Subscriber {
	return []Subscriber{
		{"log", rep.logNotices},
		{"history", newHistorySubscriber(rep.options.Journal, initial).handle},
		{"alerts", newAlertSubscriber(rep.options.Node, rep.Alerts, initial).handle},
		{"metrics", newMetricsSubscriber(rep.Metrics, initial).handle},
		{"ports", ports.handle},
		{"exits of peers", rep.options.Status.options.Exits.handle},
	}
}

func (rep *Reporter) logNotices(update eventloop.Update) {
	for _, n := range update.Notices {
		rep.write(n)
	}
}

// metricsSubscriber counts the events that the metrics export.
type metricsSubscriber struct {
	metrics *metrics.Metrics
	owners  health.Owners
}

func newMetricsSubscriber(m *metrics.Metrics, initial *eventloop.Snapshot) *metricsSubscriber {
	s := &metricsSubscriber{metrics: m}
	s.handle(eventloop.Update{Snapshot: initial})
	for _, n := range initial.History {
		s.owners.ObserveNotice(n)
	}
	return s
}

func (s *metricsSubscriber) handle(update eventloop.Update) {
	for _, late := range update.Lateness {
		s.metrics.ObserveLateness(late)
	}
	for _, n := range update.Notices {
		for _, move := range s.owners.ObserveNotice(n) {
			if !n.Replayed {
				s.metrics.CountMove(move.Group)
			}
		}
		s.metrics.ObserveNotice(n)
	}
	if update.Snapshot != nil {
		s.owners.ObserveStatus(update.Snapshot.Status)
		s.metrics.ObserveStatus(update.Snapshot.Status)
	}
}

// outages derives notices from the statuses. Their causes are in the log already. The history and the alerts each have
// their own, so that neither waits for the other.
type outages struct{ tracker health.Outages }

// observe returns the groups that have gone down or come up since the previous snapshot.
func (o *outages) observe(snapshot *eventloop.Snapshot) []api.Notice {
	s := snapshot.Status
	if s.Quorum && s.Version == 0 {
		return nil // the coordinator's first view may be older than this node's own knowledge
	}
	return api.Summarize(o.tracker.Observe(s, snapshot.Time, snapshot.Deadtime))
}

// historySubscriber writes the history.
type historySubscriber struct {
	journal  *server.Journal
	outages  outages
	complete uint64 // the log index up to which the journal has all decisions
}

func newHistorySubscriber(journal *server.Journal, initial *eventloop.Snapshot) *historySubscriber {
	h := &historySubscriber{journal: journal, complete: initial.Status.Index}
	h.add(initial.History)
	h.add(h.outages.observe(initial))
	return h
}

func (h *historySubscriber) handle(update eventloop.Update) {
	h.add(update.Notices)
	if update.Snapshot != nil {
		h.addMissedDecisions(update.Snapshot)
		h.add(h.outages.observe(update.Snapshot))
	}
}

func (h *historySubscriber) add(notices []api.Notice) {
	for _, n := range notices {
		h.journal.Append(n)
	}
}

// addMissedDecisions adds the decisions made while this node was offline. They arrive without notices: in a snapshot of
// the log, or from a returning node with requests of its own.
func (h *historySubscriber) addMissedDecisions(snapshot *eventloop.Snapshot) {
	if snapshot.Status.Index == h.complete {
		return
	}
	h.complete = snapshot.Status.Index
	if all := snapshot.History; len(all) > 0 && !h.journal.Has(all[len(all)-1]) {
		h.add(all)
	}
}

// alerter delivers alerts. See alerts.Alerter.
type alerter interface {
	Configure(*config.Cluster)
	Send(alerts.Event)
}

// alertSubscriber sends the alerts for notices. Those for problems come from WatchProblems.
type alertSubscriber struct {
	alerter alerter
	notices *alerts.Notices
	outages outages
}

func newAlertSubscriber(node string, alerter alerter, initial *eventloop.Snapshot) *alertSubscriber {
	a := &alertSubscriber{alerter: alerter, notices: alerts.NewNotices(node)}
	a.handle(eventloop.Update{Snapshot: initial})
	for _, n := range initial.History {
		n.Replayed = true
		a.notices.FromNotice(n) // only to learn the owners
	}
	return a
}

func (a *alertSubscriber) handle(update eventloop.Update) {
	a.alertNotices(update.Notices)
	if update.Config != nil {
		a.alerter.Configure(update.Config)
	}
	if update.Snapshot != nil {
		a.send(a.notices.FromStatus(update.Snapshot.Status)) // the log's entries, if this node is responsible for them
		a.alertNotices(a.outages.observe(update.Snapshot))
	}
}

func (a *alertSubscriber) alertNotices(notices []api.Notice) {
	for _, n := range notices {
		a.send(a.notices.FromNotice(n))
	}
}

func (a *alertSubscriber) send(events []alerts.Event) {
	for _, e := range events {
		a.alerter.Send(e)
	}
}
