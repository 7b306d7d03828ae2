package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/phrase"
	"haven/problem"
)

// check looks for one kind of problem in a running server, which may be a primary or a standby.
type check func(ctx context.Context, c *session) ([]problem.Problem, error)

// Inspect implements database.Server.
func (s *server) Inspect(ctx context.Context) (result database.Inspection, err error) {
	l, err := s.locate()
	if err != nil {
		return result, err
	}
	c, err := l.connect(ctx, "synchronous_commit")
	if err != nil {
		return result, err
	}
	defer c.close()
	result, err = s.inspectSettings(ctx, c)
	if st, err := c.standbyStatus(ctx); err == nil { // inspectReplay reports the error
		result.Received = st.position()
	}
	checks := []check{
		s.inspectCommitOverrides, s.inspectStandbyNames, inspectLibraries, s.extensions.inspect, inspectTLSFiles,
		inspectArchiver, s.inspectArchiveGap, s.inspectSlots, s.inspectFailoverSlots, inspectReplay, s.inspectAdmission,
	}
	for _, inspect := range checks {
		findings, checkErr := inspect(ctx, c)
		result.Findings = append(result.Findings, findings...)
		err = cmp.Or(err, checkErr)
	}
	return result, err
}

// inspectReplay reports a paused replay. Haven resumes the replay only for a role change, because an operator may have
// paused the replay on purpose. At a recovery target, resuming would end the restore.
func inspectReplay(ctx context.Context, c *session) ([]problem.Problem, error) {
	st, err := c.standbyStatus(ctx)
	if errors.Is(err, errPrimary) {
		return nil, nil
	}
	if err != nil || !st.paused || st.hasTarget {
		return nil, err
	}
	port, err := c.row(ctx, "show port")
	if err != nil {
		return nil, err
	}
	return []problem.Problem{{
		Code:     replication.Advisory,
		Part:     "replay",
		Headline: "WAL replay is paused",
		Cause:    "WAL replay is paused, so the replica falls behind, a move waits for it, and a failover takes longer",
		Fix:      fmt.Sprintf(`runuser -u %s -- psql -p %s -c "select pg_wal_replay_resume()"`, phrase.Shell(c.owner.Name), phrase.Shell(port[0])),
	}}, nil
}

// inspectStandbyNames reports standbys and subscribers that use a node's name. The primary knows its synchronous standbys
// only by application_name, in any case, so such a client acknowledges commits in that node's place.
func (s *server) inspectStandbyNames(ctx context.Context, c *session) (findings []problem.Problem, err error) {
	var names []string
	for _, p := range s.Peers {
		if p.Node != s.Node {
			names = append(names, standbyName(p.Node))
		}
	}
	rows, err := c.rows(ctx, `select distinct application_name, usename, coalesce(host(client_addr), 'localhost') from pg_stat_replication
		where lower(application_name) in (select lower(unnest(`+quoteArray(names)+`))) and usename <> '`+account+`'
		and state <> 'backup' and not pg_is_in_recovery() order by 1, 2, 3`)
	for _, r := range rows {
		if database.IsPeer(s.Peers, r[2]) { // a standby that predates Haven still has its own role
			continue
		}
		findings = append(findings, problem.Problem{
			Code: replication.LosesWrites,
			Part: r[1] + "@" + r[2],
			Cause: fmt.Sprintf("the replication client %s@%s has the application_name %s, so its acknowledgements count as that node's",
				r[1], r[2], r[0]),
			Fix: "give that standby or subscription another application_name",
		})
	}
	return findings, err
}
