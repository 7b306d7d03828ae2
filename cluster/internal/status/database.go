package status

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/database"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// databaseStatus returns GroupStatus.Database. reports has the group's report from each node that answers.
func databaseStatus(st *state.State, g *state.Group, reports map[string]protocol.GroupReport) *api.DatabaseStatus {
	res, ok := g.Spec.Database()
	if !ok {
		return nil
	}
	d := st.DatabaseOf(g)
	reportOf := func(node string) (r replication.Report) {
		if db := reports[node].Database; db != nil {
			r = db.Report
		}
		return r
	}
	primary := reportOf(d.Primary.Member())
	leads := d.Primary.Is(g.Owner) && primary.Role == replication.RolePrimary
	out := &api.DatabaseStatus{
		Resource: res.Name, Engine: primary.Engine, Replication: res.Replication,
		Primary: d.Primary.String(),
	}

	if st.PreparesSwitchover(g) {
		out.Switchover = &replication.Switchover{Successor: d.Successor}
		if primary.Switchover.Successor == d.Successor {
			out.Switchover = &primary.Switchover
		}
	}

	findings := replication.Findings(g.Spec.Name, g.Spec.Nodes, d.Primary.Member(), reportOf)
	for _, n := range g.Spec.Nodes {
		r := reportOf(n)
		inSync := d.Current(n) || !leads && slices.Contains(d.InSync, n)
		server := api.DatabaseServer{
			Node: n, Role: r.Role, InSync: inSync && !d.MayBeRestored, Empty: r.Empty, OtherDatabase: r.HasOtherDatabase(d.Identity),
			Error: r.Error, Output: r.Output, Fix: r.Fix, Progress: r.Progress, DivergedBackups: r.DivergedBackups,
			NeedsCopy: r.NeedsCopy, BackupTimes: r.BackupTimes, Version: r.Version, Findings: findings[n],
		}
		if !leads {
			server.Position, server.PositionUnit = r.Received.Offset, r.Received.Unit
		}
		i := slices.IndexFunc(primary.Replicas, func(x replication.Replica) bool { return x.Node == n })
		if leads && i >= 0 {
			server.Connected = true
			server.Lag = primary.Replicas[i].Lag.Milliseconds()
		}
		out.Engine = cmp.Or(out.Engine, r.Engine)
		out.Servers = append(out.Servers, server)
	}

	switch {
	case !leads:
	case database.CommitsWait(st, g, primary):
		out.Exposure = api.ExposureWaiting
	default:
		out.Exposure = exposure(d, out)
	}
	return out
}

// exposure returns the Exposure of a primary whose commits are not blocked.
func exposure(d *state.Database, status *api.DatabaseStatus) api.Exposure {
	unsafe := func(x api.DatabaseServer) bool { return slices.ContainsFunc(x.Findings, replication.Endangers) }
	switch {
	case d.Alone() || d.MayBeRestored:
		return api.ExposureAlone
	case slices.ContainsFunc(status.Servers, unsafe):
		return api.ExposureUnsafe
	case status.Replication == config.Asynchronous:
		return api.ExposureLag
	}
	return api.ExposureNone
}
