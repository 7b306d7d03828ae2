package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// A replicated database has the problem of newest_data.go, but its servers cannot tell by themselves
// which copy is newer. So the log always says where the acknowledged writes are, and the servers follow
// it (local_database.go). Only the coordinator changes that: by a promotion (promotion.go), and from the
// primary's reports. Anything else that happens to the cluster can only make the log count on less.

// Database is the log's record of a group's database. Its slices are never changed in place.
type Database struct {
	// Index is the newest entry that has changed it. A server's report counts only if it follows from that one.
	Index uint64 `json:"index,omitempty"`
	// Version orders the states that two lineages have of the same database.
	Version  Version             `json:"version,omitzero"`
	Primary  replication.Machine `json:"primary,omitzero"` // the node that has the primary, or had it last
	Identity string              `json:"identity,omitempty"`
	replication.Set
	AloneSince int64 `json:"alone_since,omitempty"` // since when InSync is empty, in Unix milliseconds; 0: unknown

	Position replication.Position `json:"position,omitzero"` // of Primary at its promotion

	Electing    bool `json:"electing,omitempty"`    // all servers are to detach, and tell their positions
	Uncontested bool `json:"uncontested,omitempty"` // at the promotion, all other nodes were known to have stopped the group
	Failed      bool `json:"failed,omitempty"`      // the primary has failed since its promotion
	// MayHaveDiverged lists the nodes that may have gone on in another lineage, which this log knows nothing of.
	MayHaveDiverged []replication.Machine `json:"doubted,omitempty"`
	// Diverged is a copy that was also written during a partition, until it is in sync again.
	Diverged *api.DivergedCopy `json:"diverged,omitempty"`
}

// Version orders the states of one database: first by Epoch, then by Changes.
type Version struct {
	// Epoch is when an operator has last forced a promotion over nodes that may have diverged, in Unix milliseconds,
	// or 0. Lineages share no counter, so only the time can make the later of two such decisions win.
	Epoch int64 `json:"epoch,omitempty"`
	// Changes rises with each promotion, and each change of the synchronous replicas.
	Changes uint64 `json:"changes,omitempty"`
}

// After reports whether v is newer than other.
func (v Version) After(other Version) bool {
	if v.Epoch != other.Epoch {
		return v.Epoch > other.Epoch
	}
	return v.Changes > other.Changes
}

// Next returns the version after one more change.
func (v Version) Next() Version {
	v.Changes++
	return v
}

func laterVersion(a, b Version) Version {
	if b.After(a) {
		return b
	}
	return a
}

// ShelvedDatabase is the record of a database that is in no group now. Removing a line does not bring an old copy up to date.
type ShelvedDatabase struct {
	Of config.Resource `json:"of"`
	Database
}

// SameDatabase reports whether two resources mean the same servers. Their names and parameters may differ.
func SameDatabase(a, b config.Resource) bool {
	return a.Agent == b.Agent && a.DatabaseUnit() == b.DatabaseUnit()
}

func (g *Group) HasDatabase() bool {
	_, ok := g.Spec.Database()
	return ok
}

// hasNewDatabase reports whether the group has a database that has never had a primary. It is normal to find
// its servers running and writable: their packages have started them.
func (g *Group) hasNewDatabase() bool { return g.HasDatabase() && g.Database.Primary.IsZero() }

// Databases returns all records, in no order.
func (s *State) Databases() (all []*Database) {
	for _, g := range s.Groups {
		if g.HasDatabase() {
			all = append(all, &g.Database)
		}
	}
	for i := range s.Shelved {
		all = append(all, &s.Shelved[i].Database)
	}
	return all
}

// countOnPrimary makes the log count on no replica, until the primary reports one that has caught up.
func (d *Database) countOnPrimary(index uint64) {
	if d.Index = index; !d.Alone() {
		d.InSync, d.AloneSince = nil, 0
	}
}

// lose records that a node's copy is gone. Another machine may get its name.
func (d *Database) lose(index uint64, node string) {
	if slices.Contains(d.InSync, node) {
		d.countOnPrimary(index) // it may be the only replica that had a write
	}
	d.Index = index
	if d.Primary.Is(node) {
		d.Primary.Lost = true
	}
	d.MayHaveDiverged = slices.Clone(d.MayHaveDiverged)
	for i, doubted := range d.MayHaveDiverged {
		if doubted.Is(node) {
			d.MayHaveDiverged[i].Lost = true
		}
	}
}

// carryDatabases is the part of configure that lets each record follow its database: into Shelved, back, or to another group.
// A group whose database is a new one keeps its record too, for that may only be another name. It returns the records by group.
func (s *State) carryDatabases(index uint64, next *config.Cluster) map[string]Database {
	carried := map[string]Database{}
	for _, g := range s.OrderedGroups() {
		old, had := g.Spec.Database()
		if !had || g.Removed {
			continue
		}
		def, _ := next.Group(g.Spec.Name)
		now, has := def.Database()
		d := g.Database
		if slices.ContainsFunc(d.InSync, func(n string) bool { return !slices.Contains(def.Nodes, n) }) || !SameDatabase(old, now) {
			d.countOnPrimary(index) // nobody watches those servers any more
		}
		if old.Replication == config.Asynchronous && now.Replication != config.Asynchronous {
			d.countOnPrimary(index) // its replicas were in sync without having every write
		}
		if has {
			carried[def.Name] = d
		}
		if !SameDatabase(old, now) && (!d.Primary.IsZero() || d.MayHaveDiverged != nil) {
			s.Shelved = append(s.Shelved, ShelvedDatabase{Of: config.Resource{Agent: old.Agent, Args: []string{old.DatabaseUnit()}}, Database: d})
		}
		g.Database = Database{}
	}
	for i := range next.Groups {
		res, has := next.Groups[i].Database()
		if k := slices.IndexFunc(s.Shelved, func(x ShelvedDatabase) bool { return has && SameDatabase(x.Of, res) }); k >= 0 {
			d := s.Shelved[k].Database
			if now, ok := carried[next.Groups[i].Name]; ok && now.Identity == d.Identity && !d.Version.After(now.Version) {
				d = now // the same servers have gone on under another name
			}
			d.Index, d.Electing = index, false
			carried[next.Groups[i].Name], s.Shelved = d, slices.Delete(s.Shelved, k, k+1)
		}
	}
	return carried
}

// markMayHaveDiverged records that a node may have changed the record, and written, in another lineage.
func (g *Group) markMayHaveDiverged(node string) {
	if d := &g.Database; g.HasDatabase() && slices.Contains(g.Spec.Nodes, node) && !slices.Contains(d.MayHaveDiverged, replication.On(node)) {
		d.MayHaveDiverged = append(slices.Clip(d.MayHaveDiverged), replication.On(node))
	}
}

// OutdateOtherLineages makes the records that are not in doubt newer than those of the node that is left
// behind. That one may have one more change, which was never committed.
func (s *State) OutdateOtherLineages() {
	for _, d := range s.Databases() {
		if len(d.MayHaveDiverged) == 0 {
			d.Version.Changes += 2
		}
	}
}

// meetDatabase takes in what a joining node knows from the lineage that it has given up. former is nil if it
// has no such record. kept means that it goes on with the group. It returns a text for the history, or "".
func (g *Group) meetDatabase(index uint64, node string, former *Database, kept bool) string {
	d := &g.Database
	doubted := slices.Contains(d.MayHaveDiverged, replication.On(node))
	if former != nil || d.Primary.IsZero() || d.Primary.Is(node) {
		d.MayHaveDiverged = slices.DeleteFunc(slices.Clone(d.MayHaveDiverged), func(m replication.Machine) bool { return m.Is(node) })
	}
	switch {
	case former == nil && doubted && d.Primary.Is(node):
		d.countOnPrimary(index) // it may have gone on alone
	case former == nil:
	case kept, former.Version.After(d.Version) && (g.Owner == "" || !g.Wanted || former.Primary.Is(g.Owner)):
		// Positions cannot be compared across two histories, so only the primary counts.
		*d = Database{Index: index, Version: laterVersion(d.Version, former.Version), Primary: former.Primary, Identity: former.Identity,
			Set: replication.Set{WaitFor: former.WaitFor}, MayHaveDiverged: d.MayHaveDiverged}
	case former.Primary.Is(node) && slices.Contains(d.InSync, node):
		d.countOnPrimary(index)
	}
	if former == nil || former.Diverged == nil {
		return ""
	}
	d.Diverged = former.Diverged
	return fmt.Sprintf("; both sides have written %s: the copy of %s is kept, which has served for %s since they parted; %s has served for %s",
		g.Spec.Name, d.Primary, FormatMillis(d.Diverged.Kept), d.Diverged.Node, FormatMillis(d.Diverged.Served))
}

// meetDatabases is the part of a JoinRecord for databases. It adds to the notice.
func (s *State) meetDatabases(index uint64, r *JoinRecord, n *api.Notice) {
	for _, g := range s.OrderedGroups() {
		if !g.HasDatabase() || g.Removed {
			continue
		}
		if text := g.meetDatabase(index, r.Node, r.Former[g.Spec.Name], g.Owner == r.Node && g.Index == index); text != "" {
			n.Level, n.Text = api.LevelWarn, n.Text+text
		}
	}
}

// SynchronousRecord changes the synchronous replicas of the primary on Node. It is void if the database
// has changed since the report, or the primary was released.
type SynchronousRecord struct {
	Group    string          `json:"g,omitempty"`
	Resource string          `json:"m,omitempty"`
	Node     string          `json:"n,omitempty"`
	Prev     uint64          `json:"p,omitempty"` // the Index of the database
	Identity string          `json:"id,omitempty"`
	Set      replication.Set `json:"set,omitzero"`
	Reason   string          `json:"y,omitempty"`
}

func (r *SynchronousRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	d := &g.Database
	if g.Removed || g.Owner != r.Node || !d.Primary.Is(r.Node) || d.Index != r.Prev {
		return api.Notice{}, false
	}
	if r.Set.Alone() && !d.Alone() {
		d.AloneSince = at.timestamp
	}
	d.Index, d.Version, d.Set, d.Identity = at.index, d.Version.Next(), r.Set, r.Identity
	if d.Diverged != nil && slices.Contains(d.InSync, d.Diverged.Node) {
		d.Diverged = nil
	}
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeSynchronous, Group: r.Group, Node: r.Node, Text: r.Reason}
	n.Resource = r.Resource
	return n, true
}
