package state

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// The log keeps the facts about replicated data by storage, and not by group. Renaming a group, moving a resource to
// another group, or removing and adding a resource does not bring an old copy up to date.

// StorageID identifies replicated storage or a database. The name is not enough, because two groups on different nodes
// may each have a DRBD resource r0, or a unit postgresql.
type StorageID struct {
	Name  string   `json:"name"`  // see config.Resource.StorageName
	Nodes []string `json:"nodes"` // the nodes that have a copy
}

// StorageOf returns the identity of the storage of a resource in a group.
func StorageOf(group *config.Group, r config.Resource) StorageID {
	return StorageID{Name: r.StorageName(), Nodes: group.Nodes}
}

// Is reports whether id and other mean the same storage. One common node is enough, because nodes may have been added
// or removed.
func (id StorageID) Is(other StorageID) bool {
	return id.Name == other.Name && haveCommonNode(id.Nodes, other.Nodes)
}

// Storage is the log's record of replicated storage or of a database. The record can outlast the group that used the
// storage.
type Storage struct {
	StorageID
	// Replication is the mode with which a database was last configured, or empty for other storage.
	Replication config.Replication `json:"replication,omitempty"`
	Database    Database           `json:"database,omitzero"`
	// Newest is set while only one node has the newest data of storage that is no database.
	Newest NewestCopy `json:"newest,omitzero"`
	// Mismatch is set only together with Newest.
	Mismatch Mismatch `json:"mismatch,omitzero" since:"7"`
}

// IsDatabase reports whether the record is about a database.
func (st *Storage) IsDatabase() bool { return st.Replication != "" }

// isBlank reports whether the record says nothing about any copy.
func (st *Storage) isBlank() bool {
	return !st.Newest.Exists() && st.Database.Primary.IsZero() && len(st.Database.MayHaveDiverged) == 0
}

// FindStorage returns the record of some storage among records, or nil.
func FindStorage(records []Storage, id StorageID) *Storage {
	for i := range records {
		if records[i].Is(id) {
			return &records[i]
		}
	}
	return nil
}

// storageRecord returns the record of a resource of a group, or nil if the resource is not replicated.
func (s *State) storageRecord(g *Group, r config.Resource) *Storage {
	if !r.Replicated {
		return nil
	}
	return FindStorage(s.Storage, StorageOf(&g.Spec, r))
}

// UserOf returns the group whose owner, or last owner, may write to some storage, and the name of the resource in that
// group. The group is nil if no group has the storage. After a change of the configuration, the storage can be in the
// definition of one group and in the last grant of another. The grant then takes precedence.
func (s *State) UserOf(id StorageID) (user *Group, resource string) {
	var idle, configured *Group
	for _, g := range s.OrderedGroups() {
		granted := g.nameIn(g.Granted, id) != ""
		switch {
		case granted && g.Owner != "" && (user == nil || g.Index > user.Index):
			user = g
		case granted && (idle == nil || g.Index > idle.Index): // counts only if no such group has an owner
			idle = g
		case configured == nil && g.nameIn(g.Spec.Resources, id) != "":
			configured = g
		}
	}
	user = cmp.Or(user, idle, configured)
	if user == nil {
		return nil, ""
	}
	return user, cmp.Or(user.nameIn(user.Spec.Resources, id), user.nameIn(user.Granted, id))
}

// storageNotice returns a notice about some storage, under the current names of the group and the resource.
func (s *State) storageNotice(id StorageID, kind api.NoticeKind, node, text string) api.Notice {
	n := api.Notice{Level: api.LevelInfo, Kind: kind, Node: node, Text: text}
	if g, resource := s.UserOf(id); g != nil {
		n.Group = g.Spec.Name
		n.Resource = resource
	}
	return n
}

// nameIn returns the name that some storage has in one of the group's resource lists, or "".
func (g *Group) nameIn(list []config.Resource, id StorageID) string {
	// An owner that has been removed from the group's nodes writes until it has stopped.
	concerns := func(node string) bool { return slices.Contains(g.Spec.Nodes, node) || g.MayRunOn(node) }
	for i := range list {
		if r := &list[i]; r.Replicated && r.StorageName() == id.Name && slices.ContainsFunc(id.Nodes, concerns) {
			return r.Name
		}
	}
	return ""
}

// configuredStorage is a replicated resource in a configuration.
type configuredStorage struct {
	StorageID
	group    *config.Group
	resource config.Resource
}

// storageList lists the replicated resources of one configuration.
type storageList []configuredStorage

func listStorage(c *config.Cluster) (list storageList) {
	for i := range c.Groups {
		group := &c.Groups[i]
		for _, r := range group.Resources {
			if r.Replicated {
				list = append(list, configuredStorage{StorageID: StorageOf(group, r), group: group, resource: r})
			}
		}
	}
	return list
}

func (list storageList) has(id StorageID) bool {
	return slices.ContainsFunc(list, func(c configuredStorage) bool { return c.Is(id) })
}

// configureStorage gives each replicated resource of the next configuration a record. s.Config must still be the old
// configuration. Storage that stays configured on the same nodes keeps its record, even when moving to another group.
func (s *State) configureStorage(index uint64, next *config.Cluster) {
	before, after := listStorage(&s.Config), listStorage(next)
	for i := range s.Storage {
		if st := &s.Storage[i]; st.IsDatabase() && before.has(st.StorageID) && !after.has(st.StorageID) {
			st.Database.clearInSync(index) // the database's servers are no longer monitored
		}
	}

	var records []Storage
	for _, c := range after {
		record := s.recordFor(c, before)
		if !before.has(c.StorageID) {
			for _, old := range before {
				if !after.has(old.StorageID) && c.mayBeRenamed(old) {
					record.inherit(s.recordFor(old, before))
				}
			}
			record.resume(index)
		}
		record.redefine(index, c)
		records = append(records, record)
	}

	for _, st := range s.Storage {
		user, _ := s.UserOf(st.StorageID)
		if !after.has(st.StorageID) && (user != nil || !st.isBlank()) {
			records = append(records, st)
		}
	}
	s.Storage = records
}

// recordFor returns a copy of the record that configured storage has had so far, or a blank record. If the names of the
// group and of the storage stay, the record stays even if all nodes change, because the new nodes have no data yet. But
// if the new nodes had storage of that name in another group, the record of that storage counts.
func (s *State) recordFor(c configuredStorage, before storageList) Storage {
	id := c.StorageID
	for _, old := range before {
		sameGroup := old.Name == c.Name && old.group.Name == c.group.Name
		if sameGroup && (old.Is(c.StorageID) || !before.has(c.StorageID)) {
			id = old.StorageID
		}
	}
	if known := FindStorage(s.Storage, id); known != nil {
		return *known
	}
	return Storage{}
}

// mayBeRenamed reports whether the added storage c may have the data of the removed storage old. A renamed unit or DRBD
// resource cannot be distinguished from different storage that takes the same place in the group.
func (c configuredStorage) mayBeRenamed(old configuredStorage) bool {
	bothDatabases := c.resource.Replication != "" && old.resource.Replication != ""
	if !bothDatabases && c.resource.Agent != old.resource.Agent {
		return false
	}
	// The group may get another name at the same time.
	stays := func(r config.Resource) bool { return containsEquivalent(r, c.group.Resources) }
	sameNodes := slices.Equal(slices.Sorted(slices.Values(c.Nodes)), slices.Sorted(slices.Values(old.Nodes)))
	return c.group.Name == old.group.Name || sameNodes && slices.ContainsFunc(old.group.Resources, stays)
}

// inherit merges old into the record. old is the record under the name that the storage may have had before.
func (st *Storage) inherit(old Storage) {
	// The storage may have been renamed and renamed back. The record under the present name is then the older one.
	continued := old.Database.Identity == st.Database.Identity && !st.Database.Version.After(old.Database.Version)
	switch {
	case old.isBlank():
	case st.isBlank(), st.IsDatabase() && continued:
		*st = old
	case old.Newest.outdates(st.Newest.Holder.Node):
		st.Newest = old.Newest
		st.Newest.Disputed = true
		st.Mismatch = cmp.Or(st.Mismatch, old.Mismatch)
		st.Mismatch.protectBoth()
	}
}

// resume prepares the record of a database that is configured again, or under another name. The earlier reports of the
// servers become invalid.
func (st *Storage) resume(index uint64) {
	if st.IsDatabase() {
		st.Database.Index = index
		st.Database.Electing = false
	}
}

// redefine gives the record the name, the nodes and the mode that its storage has in a new configuration.
func (st *Storage) redefine(index uint64, c configuredStorage) {
	d := &st.Database
	if slices.ContainsFunc(d.InSync, func(node string) bool { return !slices.Contains(c.Nodes, node) }) {
		d.clearInSync(index) // a replica of InSync is no longer monitored
	}
	if st.Replication == config.Asynchronous && c.resource.Replication != config.Asynchronous {
		d.clearInSync(index) // asynchronous replicas count as in sync without having every write
	}
	for _, node := range c.Nodes {
		if !slices.Contains(st.Nodes, node) {
			d.markUnverified(index, node)
		}
	}
	st.StorageID = c.StorageID
	st.Replication = c.resource.Replication
}
