package legacy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// Database is the log's record of a group's database. Its slices are never changed in place.
type Database struct {
	// Index is the newest entry that has changed it. A server's report counts only if it is based on that entry.
	Index uint64 `json:"index,omitempty"`
	// Version orders the states that two lineages have of the same database.
	Version  Version             `json:"version,omitzero"`
	Primary  replication.Machine `json:"primary,omitzero"` // the node that has the primary, or had it last
	Identity string              `json:"identity,omitempty"`
	replication.Set
	AloneSince int64 `json:"alone_since,omitempty"` // since when InSync is empty, in Unix milliseconds; 0: unknown

	Position replication.Position `json:"position,omitzero"` // of Primary at its promotion

	// Unconfirmed is set from a promotion until Primary reports that it is writable. Forced is set meanwhile if an
	// operator has accepted a loss for it.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	Forced      bool `json:"forced,omitempty"`
	// Before is the record to return to if that promotion fails, or nil. It is valid only while it has the same Index.
	Before *Database `json:"before,omitempty"`

	// Successor is the target of a planned move, from the SwitchoverRecord until the next promotion.
	Successor string `json:"successor,omitempty"`

	Electing bool `json:"electing,omitempty"` // all servers must detach, and report their positions
	Failed   bool `json:"failed,omitempty"`   // the primary has failed since its promotion
	// MayBeRestored means that an operator may have replaced the primary's data, so that InSync says nothing about it.
	// It lasts until the primary accepts writes again.
	MayBeRestored bool `json:"may_be_restored,omitempty"`
	// Unverified lists the nodes that have not followed a primary since then, or ever. They may have acknowledged writes
	// that the restore has undone, or that they took before Haven, so they are not rewound.
	Unverified []string `json:"unverified,omitempty"`
	// MayHaveDiverged lists the nodes that may have written in another lineage, unknown to this log.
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

// ShelvedDatabase is the record of a database that no group contains any more. It is kept because removing
// a resource and adding it again does not bring an outdated copy up to date.
type ShelvedDatabase struct {
	Of config.Resource `json:"of"`
	Database
}

// shelve returns the record d of the database res, in the form that belongs to no group.
func shelve(res config.Resource, d Database) ShelvedDatabase {
	return ShelvedDatabase{Of: config.Resource{Agent: res.Agent, Args: []string{res.DatabaseUnit()}}, Database: d}
}

// FindDatabase returns the record of the database res among records, or nil.
func FindDatabase(records []ShelvedDatabase, res config.Resource) *Database {
	for i := range records {
		if SameDatabase(records[i].Of, res) {
			return &records[i].Database
		}
	}
	return nil
}

// SynchronousRecord changes the synchronous replicas of the primary on Node. It is a no-op if the database
// has changed since the report, or the primary was released and MayBeRestored is not set.
type SynchronousRecord struct {
	Group    string          `json:"g,omitempty"`
	Resource string          `json:"m,omitempty"`
	Node     string          `json:"n,omitempty"`
	Prev     uint64          `json:"p,omitempty"` // the Index of the database
	Identity string          `json:"id,omitempty"`
	Set      replication.Set `json:"set,omitzero"`
	Writable bool            `json:"w,omitempty"` // the primary has reported that it accepts writes
	// MayBeRestored and Unverified replace those of the Database.
	MayBeRestored bool     `json:"rs,omitempty"`
	Unverified    []string `json:"uv,omitempty"`
	Reason        string   `json:"y,omitempty"`
}

func (r *SynchronousRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	d := &g.Database
	released := g.Owner != r.Node && !r.MayBeRestored
	if g.Removed || released || !d.Primary.Is(r.Node) || d.Index != r.Prev {
		return api.Notice{}, false
	}

	if r.Set.Alone() && !d.Alone() {
		d.AloneSince = at.timestamp
	}
	d.Index = at.index
	if !r.onlyConfirms(d) {
		d.Version = d.Version.Next()
	}
	d.Set = r.Set
	d.Identity = r.Identity
	d.MayBeRestored = r.MayBeRestored
	d.Unverified = r.Unverified
	if r.Writable {
		d.Unconfirmed = false
		d.Forced = false
		d.Before = nil
	}
	if d.Diverged != nil && slices.Contains(d.InSync, d.Diverged.Node) {
		d.Diverged = nil
	}
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeSynchronous, Group: r.Group, Node: r.Node, Text: r.Reason}
	n.Resource = r.Resource
	return n, true
}

// onlyConfirms reports whether the record says no more than that the last promotion has succeeded. Version has counted
// that promotion already.
func (r *SynchronousRecord) onlyConfirms(d *Database) bool {
	sameServers := r.Set.Equal(d.Set) && slices.Equal(r.Unverified, d.Unverified)
	return d.Unconfirmed && r.Writable && sameServers && r.Identity == d.Identity
}

// SameDatabase reports whether two resources mean the same servers. Their names and parameters may differ.
func SameDatabase(a, b config.Resource) bool {
	return a.Agent == b.Agent && a.DatabaseUnit() == b.DatabaseUnit()
}

// HasDatabase reports whether the group has a replicated database.
func (g *Group) HasDatabase() bool {
	_, ok := g.Spec.Database()
	return ok
}

// HasNewDatabase reports whether the group has a database that has never had a primary. It is normal to find
// its servers running and writable: their packages have started them.
func (g *Group) HasNewDatabase() bool { return g.HasDatabase() && g.Database.Primary.IsZero() }

// Databases returns the records of all databases, including shelved ones, in no particular order.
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

// clearInSync marks all replicas as out of sync, until the primary reports one that has caught up.
func (d *Database) clearInSync(index uint64) {
	d.Index = index
	if !d.Alone() {
		d.InSync = nil
		d.AloneSince = 0
	}
}

// markLost records that a node's copy is gone. Another machine may get its name.
func (d *Database) markLost(index uint64, node string) {
	if slices.Contains(d.InSync, node) {
		d.clearInSync(index) // it may be the only replica that had a write
	}
	d.Index = index
	if d.Primary.Is(node) {
		d.Primary.Lost = true
	}
	d.MayHaveDiverged = slices.Clone(d.MayHaveDiverged)
	for i, machine := range d.MayHaveDiverged {
		if machine.Is(node) {
			d.MayHaveDiverged[i].Lost = true
		}
	}
}

// carryDatabases returns, by group, the database records for the next configuration. Each record follows its
// database: into Shelved, back, or to another group. A group with a different database keeps its record too,
// because the database may only have been renamed.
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
		replicaRemoved := slices.ContainsFunc(d.InSync, func(n string) bool { return !slices.Contains(def.Nodes, n) })
		if replicaRemoved || !SameDatabase(old, now) {
			d.clearInSync(index) // those servers are no longer monitored
		}
		if old.Replication == config.Asynchronous && now.Replication != config.Asynchronous {
			d.clearInSync(index) // its replicas were in sync without having every write
		}
		if has {
			carried[def.Name] = d
		}
		if !SameDatabase(old, now) && (!d.Primary.IsZero() || d.MayHaveDiverged != nil) {
			s.Shelved = append(s.Shelved, shelve(old, d))
		}
		g.Database = Database{}
	}
	for i := range next.Groups {
		s.unshelveDatabase(index, &next.Groups[i], carried)
	}
	return carried
}

// unshelveDatabase moves the shelved record of a group's database, if there is one, to carried.
func (s *State) unshelveDatabase(index uint64, def *config.Group, carried map[string]Database) {
	res, has := def.Database()
	if !has {
		return
	}
	k := slices.IndexFunc(s.Shelved, func(x ShelvedDatabase) bool { return SameDatabase(x.Of, res) })
	if k < 0 {
		return
	}

	d := s.Shelved[k].Database
	if now, ok := carried[def.Name]; ok && now.Identity == d.Identity && !d.Version.After(now.Version) {
		d = now // the same servers have continued under another name
	}
	d.Index = index
	d.Electing = false
	carried[def.Name] = d
	s.Shelved = slices.Delete(s.Shelved, k, k+1)
}

// markMayHaveDiverged records that a node may have changed the record, and written, in another lineage.
func (g *Group) markMayHaveDiverged(node string) {
	if !g.HasDatabase() || !slices.Contains(g.Spec.Nodes, node) {
		return
	}
	d := &g.Database
	if !slices.Contains(d.MayHaveDiverged, replication.On(node)) {
		d.MayHaveDiverged = append(slices.Clip(d.MayHaveDiverged), replication.On(node))
	}
}

// mergeDatabase merges into d the record that a joining node has from the lineage that it has abandoned. former is nil
// if it has none. replace means that former takes the place of d.
func mergeDatabase(d *Database, index uint64, node string, former *Database, replace bool) {
	mayHaveDiverged := slices.Contains(d.MayHaveDiverged, replication.On(node))
	if former != nil || d.Primary.IsZero() || d.Primary.Is(node) {
		isNode := func(m replication.Machine) bool { return m.Is(node) }
		d.MayHaveDiverged = slices.DeleteFunc(slices.Clone(d.MayHaveDiverged), isNode)
	}
	if former == nil {
		if mayHaveDiverged && d.Primary.Is(node) {
			d.clearInSync(index) // it may have continued without its replicas
		}
		return
	}

	switch {
	case replace:
		// Positions cannot be compared across two histories, so only the primary counts.
		*d = Database{
			Index:           index,
			Version:         laterVersion(d.Version, former.Version),
			Primary:         former.Primary,
			Identity:        former.Identity,
			Set:             replication.Set{WaitFor: former.WaitFor},
			MayHaveDiverged: d.MayHaveDiverged,
			Unverified:      former.Unverified,
		}
	case former.Primary.Is(node) && slices.Contains(d.InSync, node):
		d.clearInSync(index)
	}
	d.Diverged = cmp.Or(former.Diverged, d.Diverged)
}

// mergeDatabases applies a JoinRecord to all databases, and adds to its notice. That includes the shelved ones:
// the node brings its records only once, and a group may get the database back at any time.
func (s *State) mergeDatabases(index uint64, r *JoinRecord, n *api.Notice) {
	if !s.Legacy { // 0.2.0 did not merge them
		for i := range s.Shelved {
			shelved := &s.Shelved[i]
			former := FindDatabase(r.Former, shelved.Of)
			isNewer := former != nil && former.Version.After(shelved.Version)
			mergeDatabase(&shelved.Database, index, r.Node, former, isNewer)
		}
	}

	for _, g := range s.OrderedGroups() {
		res, ok := g.Spec.Database()
		if !ok || g.Removed {
			continue
		}
		d := &g.Database
		former := FindDatabase(r.Former, res)
		if former == nil {
			mergeDatabase(d, index, r.Node, nil, false)
			continue
		}

		kept := g.Owner == r.Node && g.Index == index
		noOtherPrimary := g.Owner == "" || !g.Wanted || former.Primary.Is(g.Owner)
		mergeDatabase(d, index, r.Node, former, kept || former.Version.After(d.Version) && noOtherPrimary)
		if former.Diverged != nil {
			n.Level = api.LevelWarn
			n.Text += fmt.Sprintf("; split brain: both sides wrote to %s; keeping the data of %s, "+
				"which served for %s during the partition; %s served for %s",
				g.Spec.Name, d.Primary, FormatMillis(d.Diverged.Kept), d.Diverged.Node, FormatMillis(d.Diverged.Served))
		}
	}
}

// FormatMillis formats a duration in milliseconds, rounded to a tenth of a second.
func FormatMillis(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}
