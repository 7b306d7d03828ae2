package cluster

import (
	"cmp"
	"slices"

	"haven/cluster/replication"
	"haven/config"
)

// DatabaseStatus is the replicated database of a group.
type DatabaseStatus struct {
	Resource    string             `json:"resource"`
	Engine      string             `json:"engine,omitempty"` // for people: "PostgreSQL 15"
	Replication config.Replication `json:"replication"`
	// Primary is the node that has the primary, or had it last; empty before the first promotion.
	Primary string `json:"primary,omitempty"`
	// Exposure says what the loss of the primary's node would cost now.
	Exposure Exposure `json:"exposure,omitempty"`
	// SplitBrain means that the configuration accepts two primaries while the network is cut. One side's writes are then lost.
	SplitBrain bool `json:"split_brain,omitempty"`
	// Servers has one entry for each of the group's nodes, in their order.
	Servers []DatabaseServer `json:"servers"`
}

// Exposure is what the loss of a primary's node would cost. It is empty while there is no primary.
type Exposure string

const (
	ExposureNone    Exposure = "none"    // a replica takes over, with every acknowledged write
	ExposureLag     Exposure = "lag"     // a replica takes over, without the writes that it has not received
	ExposureAlone   Exposure = "alone"   // only the primary has the newest writes, so no replica takes over
	ExposureWaiting Exposure = "waiting" // nothing, but no commit is acknowledged until a replica is back
)

// DatabaseServer is the server of a database on one node.
type DatabaseServer struct {
	Node string           `json:"node"`
	Role replication.Role `json:"role,omitempty"` // empty: unknown
	// InSync means that the log counts on this replica, so that it can be promoted.
	InSync bool `json:"in_sync,omitempty"`
	// Connected means that the primary sees it as its replica. Lag is then the age of the oldest write
	// that it has not applied, in milliseconds, rounded down to seconds.
	Connected bool  `json:"connected,omitempty"`
	Lag       int64 `json:"lag_ms,omitempty"`
	// These are as in replication.Report.
	Trouble   string   `json:"trouble,omitempty"`
	Remedy    string   `json:"remedy,omitempty"`
	Progress  string   `json:"progress,omitempty"`
	KeptAside []string `json:"kept_aside,omitempty"`
}

// databaseStatus returns GroupStatus.Database. reports has those of the nodes that answer.
func databaseStatus(g *groupState, reports map[string]GroupReport) *DatabaseStatus {
	res, ok := g.Group.Database()
	if !ok {
		return nil
	}
	d := &g.Database
	reportOf := func(node string) (r replication.Report) {
		if db := reports[node].Database; db != nil {
			r = db.Report
		}
		return r
	}
	primary := reportOf(d.Primary)
	leads := g.Owner == d.Primary && primary.Role == replication.RolePrimary
	out := &DatabaseStatus{Resource: res.Name, Engine: primary.Engine, Replication: res.Replication, Primary: d.Primary, SplitBrain: g.Group.SplitBrain}
	waits := res.Replication == config.Strict && len(d.WaitFor) > 0
	for _, n := range g.Group.Nodes {
		r := reportOf(n)
		server := DatabaseServer{Node: n, Role: r.Role, InSync: d.Current(n) || !leads && slices.Contains(d.InSync, n),
			Trouble: r.Trouble, Remedy: r.Remedy, Progress: r.Progress, KeptAside: r.KeptAside}
		if i := slices.IndexFunc(primary.Replicas, func(x replication.Replica) bool { return x.Node == n }); leads && i >= 0 {
			server.Connected, server.Lag = true, primary.Replicas[i].Lag.Milliseconds()
			waits = waits && !slices.Contains(d.WaitFor, n)
		}
		out.Engine, out.Servers = cmp.Or(out.Engine, r.Engine), append(out.Servers, server)
	}
	switch {
	case !leads:
	case waits:
		out.Exposure = ExposureWaiting
	case d.Alone():
		out.Exposure = ExposureAlone
	case res.Replication == config.Asynchronous:
		out.Exposure = ExposureLag
	default:
		out.Exposure = ExposureNone
	}
	return out
}
