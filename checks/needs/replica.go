package needs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
)

// startGracePeriod is how long a server may take to become a replica, after a boot or a demotion, before
// its check fails.
const startGracePeriod = 10 * time.Second

// replicaProbe tells from the cluster's status whether this node's server of a database is fit for readers.
type replicaProbe struct {
	node, group string
	maxLag      time.Duration
	status      func() *api.Status

	began      time.Time // when the check began; zero once the check has passed
	lastInSync time.Time // when the server's data was last current; zero if never, or after a later failure
	primary    string    // the node that had the primary then
}

func replicaType(o Options) checks.Constructor {
	return func(t checks.Target, _ checks.Options) (checks.Probe, error) {
		return &replicaProbe{
			node:   o.Node,
			group:  t.Subject,
			maxLag: cmp.Or(t.Check.Behind, config.DefaultBehind),
			status: o.Status,
			began:  time.Now(),
		}, nil
	}
}

func (p *replicaProbe) Probe(context.Context) checks.Result {
	ok, reason := p.evaluate(time.Now())
	if ok {
		p.began = time.Time{}
	} else {
		p.lastInSync = time.Time{}
	}
	// A daemon that has just started has no result yet: a failure would raise an alert at every boot.
	return checks.Result{OK: ok, Reason: reason, Cause: reason, Weight: checks.NoWeight, Unable: time.Since(p.began) < startGracePeriod}
}

// evaluate passes a server for a while after it was last known to be current. So a move or a failover, which
// detaches every replica and restarts the old primary, changes no result.
func (p *replicaProbe) evaluate(now time.Time) (ok bool, reason string) {
	d, x := p.server()
	lag := time.Duration(x.Lag) * time.Millisecond
	since := now.Sub(p.lastInSync)
	switch x.Role {
	case replication.RolePrimary:
		p.lastInSync = now
		p.primary = p.node
		return true, "it is the primary"
	case replication.RoleCopying, replication.RoleRewind:
		return false, fmt.Sprintf("its database server for %s is %s", p.group, x.Role)
	case replication.RoleStopped, replication.RoleStarting:
		if p.primary == p.node && since <= startGracePeriod {
			return true, "it is becoming a replica"
		}
		return false, fmt.Sprintf("its database server for %s is %s", p.group, x.Role)
	}

	primaryChanging := d.Exposure == "" || d.Primary != p.primary
	switch {
	case x.Role == replication.RoleReplica && x.Connected && lag > p.maxLag:
		return false, fmt.Sprintf("its replica of %s is more than %s behind", p.group, phrase.Duration(p.maxLag))
	case x.Role == replication.RoleReplica && x.Connected:
		p.lastInSync = now.Add(-lag)
		p.primary = d.Primary
		return true, "it is replicating from the primary"
	case since <= p.maxLag, since <= startGracePeriod && primaryChanging:
		return true, "it was replicating from the primary until recently"
	}
	return false, fmt.Sprintf("its database server for %s is not known to be replicating from the primary", p.group)
}

// server returns what the cluster knows of the database, and of this node's server. Without quorum that knowledge may
// be outdated, and is ignored.
func (p *replicaProbe) server() (d api.DatabaseStatus, x api.DatabaseServer) {
	s := p.status()
	if g, _ := s.FindGroup(p.group); s.Quorum && g.Database != nil {
		d = *g.Database
	}
	for _, y := range d.Servers {
		if y.Node == p.node && (y.Role != replication.RolePrimary || d.Primary == p.node) {
			x = y
		}
	}
	return d, x
}
