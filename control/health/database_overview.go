package health

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
)

// Database is the overview of a replicated database that the command line, the page and the metrics
// share. docs/reference/json.md describes its JSON.
type Database struct {
	// Group is the group that has the database.
	Group string `json:"group"`
	api.DatabaseStatus
	Servers []Server `json:"servers"`
}

// Server is one server of a Database.
type Server struct {
	api.DatabaseServer
	// CanTakeOver is true if the server is a replica that could be promoted now.
	CanTakeOver bool `json:"can_take_over"`
	// WhyNot says why the server could not be promoted. It is empty on the node that runs the group.
	WhyNot string `json:"why_not,omitempty"`
	// Sync says how well a replica follows, such as "in sync, 3s behind".
	Sync string `json:"-"`
}

// Databases returns the databases of a status, in the order of their groups.
func Databases(s api.Status) []Database {
	var all []Database
	for _, g := range s.Groups {
		if g.Database != nil {
			all = append(all, DatabaseOf(s, g))
		}
	}
	return all
}

// DatabaseOf returns the database of a group of s that has one.
func DatabaseOf(s api.Status, g api.GroupStatus) Database {
	d := Database{Group: g.Name, DatabaseStatus: *g.Database}
	for _, x := range g.Database.Servers {
		row := Server{DatabaseServer: x}
		isReplica := x.Node != d.Primary && d.Primary != ""
		if isReplica || x.Progress != "" {
			row.Sync = d.sync(x)
		}
		if isReplica && holdsDatabase(x) {
			if distance := describeDistance(x, rankReplicas(g)[0]); distance != "" {
				row.Sync += ", " + distance
			}
		}
		if x.Node != g.Owner {
			row.WhyNot = promotionObstacle(s, g, x)
			row.CanTakeOver = row.WhyNot == ""
		}
		d.Servers = append(d.Servers, row)
	}
	return d
}

// Kind names the server and its replication: "PostgreSQL 15, synchronous".
func (d Database) Kind() string {
	kind := string(cmp.Or(d.Replication, config.Synchronous))
	if d.Engine == "" { // no server has answered yet, or this is a witness
		return kind
	}
	return d.Engine + ", " + kind
}

// Risk says in one sentence what the loss of the primary would cost now.
func (d Database) Risk() string {
	switch d.Exposure {
	case api.ExposureNone:
		if d.hasVolatileTables() {
			return "a failover can lose rows of unlogged or non-transactional tables, but no other acknowledged write"
		}
		return "a failover loses no acknowledged write"
	case api.ExposureLag:
		return "a failover loses the writes that the replica has not received yet"
	case api.ExposureUnsafe:
		return "AT RISK; " + d.worstFinding()
	case api.ExposureAlone:
		return "NO REPLICA IN SYNC; only " + d.Primary + " has the newest writes"
	case api.ExposureWaiting:
		return "COMMITS ARE WAITING for a replica"
	}
	if d.Primary == "" {
		return "no server has been promoted yet"
	}
	return "no primary is known; the last one was on " + d.Primary
}

func (d Database) sync(x api.DatabaseServer) string {
	text := "not in sync"
	switch {
	case x.Progress != "":
		return x.Progress
	case x.InSync:
		text = "in sync"
	}
	shouldBeConnected := d.Exposure != "" && (x.InSync || x.Role == replication.RoleReplica)
	if x.Connected && x.Lag > 0 {
		text += ", " + phrase.Duration(lagOf(x)) + " behind"
	} else if !x.Connected && shouldBeConnected {
		text += ", not connected"
	}
	return text
}

func lagOf(x api.DatabaseServer) time.Duration { return time.Duration(x.Lag) * time.Millisecond }

// RoleText returns the server's role in a word.
func (x Server) RoleText() string { return string(cmp.Or(x.Role, "unknown")) }

// Takeover answers whether the server could be promoted: "yes", "no: WHY", or "" for the owner's.
func (x Server) Takeover() string {
	if x.CanTakeOver {
		return "yes"
	}
	if x.WhyNot != "" {
		return "no: " + x.WhyNot
	}
	return ""
}

// promotionObstacle returns why a server could not become the primary now, or "" if it could.
func promotionObstacle(s api.Status, g api.GroupStatus, x api.DatabaseServer) string {
	i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Node == x.Node && w.Excludes() })
	_, blocked := blockingFinding(x)
	switch primary := g.Database.Primary; {
	case !s.Quorum:
		return s.Node + " is without quorum"
	case i >= 0 && !isDataReason(g.Why[i]):
		return describeReason(g.Why[i])
	case x.NeedsCopy:
		return "it needs a new copy"
	case !x.InSync && primary != x.Node && primary != "":
		return "it may be missing acknowledged writes"
	case i >= 0:
		return cmp.Or(g.Why[i].Cause, describeReason(g.Why[i]))
	case blocked:
		return "its configuration does not allow a failover"
	case x.Error != "" && g.Database.Exposure != "": // without a primary, every replica has trouble following
		return "it is unhealthy"
	}
	return ""
}
