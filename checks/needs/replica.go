package needs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
)

// startTime is how long a server may take to become a replica, after a boot or a demotion, before its check fails.
const startTime = 10 * time.Second

// replicaProbe tells from the cluster's status whether this node's server of a database is fit for readers.
type replicaProbe struct {
	node, group string
	behind      time.Duration
	status      func() *api.Status

	began   time.Time // when the check began; zero once it has passed
	current time.Time // its data were current at that time; zero: never, or it has failed since
	primary string    // the node that had the primary then
}

func replicaType(o Options) checks.Constructor {
	return func(t checks.Target, _ checks.Options) (checks.Probe, error) {
		return &replicaProbe{node: o.Node, group: t.Subject, behind: cmp.Or(t.Check.Behind, config.DefaultBehind), status: o.Status, began: time.Now()}, nil
	}
}

func (p *replicaProbe) Probe(context.Context) checks.Result {
	ok, why := p.judge(time.Now())
	if ok {
		p.began = time.Time{}
	} else {
		p.current = time.Time{}
	}
	// A daemon that has just started has no result yet: a failure would raise an alert at every boot.
	return checks.Result{OK: ok, Reason: why, Weight: checks.NoWeight, Unable: time.Since(p.began) < startTime}
}

// judge passes a server for a while after it was last known to be current. So a move or a failover, which
// detaches every replica and restarts the old primary, changes no result.
func (p *replicaProbe) judge(now time.Time) (ok bool, why string) {
	d, x := p.server()
	lag := time.Duration(x.Lag) * time.Millisecond
	since := now.Sub(p.current)
	switch x.Role {
	case replication.RolePrimary:
		p.current = now
		p.primary = p.node
		return true, "it is the primary"
	case replication.RoleCopying, replication.RoleRewind:
		return false, fmt.Sprintf("its server of %s is %s", p.group, x.Role)
	case replication.RoleStopped, replication.RoleStarting:
		if p.primary == p.node && since <= startTime {
			return true, "it is becoming a replica"
		}
		return false, fmt.Sprintf("its server of %s is %s", p.group, x.Role)
	}

	primaryChanging := d.Exposure == "" || d.Primary != p.primary
	switch {
	case x.Role == replication.RoleReplica && x.Connected && lag > p.behind:
		return false, fmt.Sprintf("its replica of %s is more than %s behind", p.group, phrase.Duration(p.behind))
	case x.Role == replication.RoleReplica && x.Connected:
		p.current = now.Add(-lag)
		p.primary = d.Primary
		return true, "it follows the primary"
	case since <= p.behind, since <= startTime && primaryChanging:
		return true, "it has followed the primary until a moment ago"
	}
	return false, fmt.Sprintf("its server of %s is not known to follow the primary", p.group)
}

// server returns what the cluster knows of the database, and of this node's server. Without quorum that may be old, so it counts as nothing.
func (p *replicaProbe) server() (d api.DatabaseStatus, x api.DatabaseServer) {
	s := p.status()
	if i := slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == p.group }); i >= 0 && s.Quorum && s.Groups[i].Database != nil {
		d = *s.Groups[i].Database
	}
	for _, y := range d.Servers {
		if y.Node == p.node && (y.Role != replication.RolePrimary || d.Primary == p.node) {
			x = y
		}
	}
	return d, x
}
