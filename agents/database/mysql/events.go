package mysql

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

// A replica marks every event that it receives as disabled on the replica side, whatever its status on the primary
// (MariaDB, "Events Overview"). After a promotion no event would run, and nobody would know which should. So a replica
// gives each event the status that the event has on the primary. The replica runs no events, because its scheduler is
// off.

const (
	eventEnabled  = "ENABLED"
	eventDisabled = "DISABLED"
	// mirrorTimeout limits the mirroring of events, which a backup's lock can block.
	mirrorTimeout = 2 * time.Second
	// remoteEventsTimeout is short because the primary may just have failed, and an election waits for Follow.
	remoteEventsTimeout = 300 * time.Millisecond
)

// event is a row of information_schema.events.
type event struct {
	name               string // with its schema, quoted
	status, definer    string
	charset, collation string
	recurring          bool
}

// replicaSide reports whether the event has only been replicated. The servers have different names for that status.
func (e event) replicaSide() bool { return e.status != eventEnabled && e.status != eventDisabled }

func quoteName(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

func (c *session) events(ctx context.Context) (events []event, err error) {
	rows, err := c.rows(ctx, `select event_schema, event_name, status, definer, character_set_client, collation_connection, event_type
		from information_schema.events order by 1, 2`)
	for _, r := range rows {
		events = append(events, event{
			name:      quoteName(r["event_schema"]) + "." + quoteName(r["event_name"]),
			status:    r["status"],
			definer:   r["definer"],
			charset:   r["character_set_client"],
			collation: r["collation_connection"],
			recurring: r["event_type"] == "RECURRING",
		})
	}
	return events, err
}

// alter returns the statement that enables or disables the event. The statement names the definer, because the event
// would otherwise get a new definer.
func (e event) alter(action string) string {
	user, host, _ := strings.CutLast(e.definer, "@")
	definer := quoteName(user)
	if host != "" { // a role has no host
		definer += "@" + quoteName(host)
	}
	return fmt.Sprintf("ALTER DEFINER = %s EVENT %s %s", definer, e.name, action)
}

// mirrorEvents gives a replica's events the status that they have on the primary. A failure must not disturb the
// replication: an event that is left over becomes a finding after a promotion.
func (s *server) mirrorEvents(ctx context.Context, primary database.Peer) {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	err := s.withSession(ctx, func(c *session, st status) error {
		if err := c.run(ctx, "set lock_wait_timeout = 1"); err != nil {
			return err
		}
		own, err := c.events(ctx)
		if err != nil || len(own) == 0 || !st.isQuiesced() {
			return err
		}
		wanted, err := s.remoteEvents(ctx, primary.Node, endpoint(primary, 0, st.port()))
		if err != nil {
			return err
		}
		return c.copyEventStatus(ctx, own, wanted)
	})
	if err != nil {
		s.Log.Debug("cannot copy the status of events from the primary", "why", err)
	}
}

func (s *server) remoteEvents(ctx context.Context, node string, at netip.AddrPort) ([]event, error) {
	ctx, cancel := context.WithTimeout(ctx, remoteEventsTimeout)
	defer cancel()
	c, err := s.connectRemote(ctx, node, at)
	if err != nil {
		return nil, err
	}
	defer c.close()
	return c.events(ctx)
}

// copyEventStatus enables no one-time event: the primary may run the event just before failing, and the event must not
// run twice.
func (c *session) copyEventStatus(ctx context.Context, own, wanted []event) error {
	for _, e := range own {
		i := slices.IndexFunc(wanted, func(w event) bool { return w.name == e.name })
		var err error
		switch {
		case i < 0 || wanted[i].status == e.status:
		case wanted[i].status == eventDisabled:
			err = c.alterEvent(ctx, e, "DISABLE")
		case wanted[i].status == eventEnabled && wanted[i].recurring && e.recurring:
			err = c.alterEvent(ctx, e, "ENABLE")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// alterEvent leaves the session with the event's character set, because the event takes over the session's. The
// statement is not translated, because translation could change a name.
func (c *session) alterEvent(ctx context.Context, e event, action string) error {
	if err := c.exec(ctx, "set character_set_client = ?, collation_connection = ?", e.charset, e.collation); err != nil {
		return err
	}
	return c.withoutSuperReadOnly(ctx, func() error {
		if _, err := c.conn.ExecContext(ctx, e.alter(action)); err != nil {
			return diag.Errorf("cannot alter an event: %w", err)
		}
		return nil
	})
}

// eventFindings reports the events that do not run on a primary, or would not if this server became the primary.
func eventFindings(o *options, st status, events []event) (findings []problem.Problem) {
	add := func(part, text, fix string) {
		findings = append(findings, problem.Problem{
			Code:     replication.Degrades,
			Part:     part,
			Headline: "scheduled events may not run",
			Cause:    text,
			Fix:      fix,
		})
	}
	primary := st.role() == replication.RolePrimary
	enabled := slices.ContainsFunc(events, func(e event) bool { return e.status == eventEnabled })
	switch {
	case enabled && !o.wantsEvents():
		add("event_scheduler", "events are enabled, but no option file starts the event scheduler, so they stop when this server is promoted",
			"disable the events, or add event_scheduler = ON to "+o.lastFile+", then: haven database prepare")
	case enabled && primary && !st.on("event_scheduler"):
		add("running/event_scheduler", "events are enabled, but the event scheduler is off, so they do not run",
			"run this SQL: SET GLOBAL event_scheduler = ON")
	}

	stopped := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return !e.replicaSide() })
	if primary && len(stopped) > 0 {
		text := "event " + stopped[0].name + " does not run, because it was disabled when it was replicated"
		if more := len(stopped) - 1; more > 0 {
			text += " (and " + phrase.Count(more, "more event") + ")"
		}
		var names []string
		for _, e := range stopped {
			names = append(names, e.name)
		}
		add("events/"+problem.PartOf(names...), text, "run this SQL, or the same with DISABLE: "+stopped[0].alter("ENABLE"))
	}
	return findings
}
