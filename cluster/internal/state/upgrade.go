package state

import (
	"cmp"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state/legacy"
	"haven/config"
)

// The upgrade from version 0.3.0 leaves the raft log as it is. So raft's own guarantees cover uncommitted entries, logs of
// different lengths, and the sealed entries that only a witness has.
//
// The old entries must keep their old effect: by today's rules, a record about the newest replica could count as stale.
// Package legacy therefore applies them to a state of the old type, and the State is converted from that state after each
// entry. The first entry of this version is applied to the converted state, and ends the upgrade. The conversion depends
// on nothing but the old state, so all nodes arrive at the same result, wherever their snapshots are.
//
// To drop the support for 0.3.0, delete package legacy and each file named upgrade.go, and follow the compiler's errors.

// IsLegacy reports whether all entries so far are of version 0.3.0, so that the other nodes may still run that version.
// It is false on a witness.
func (s *State) IsLegacy() bool { return s.legacy != nil }

// ApplyLegacy is Apply for the data of an entry of version 0.3.0. For any other data, including a damaged entry, nothing
// changes and applied is false; UnmarshalEntry then reads the entry or reports the error.
func (s *State) ApplyLegacy(index uint64, data []byte) (notices []api.Notice, applied bool) {
	if s.legacy == nil {
		return nil, false
	}
	entry, err := legacy.UnmarshalEntry(index, data)
	if err != nil {
		return nil, false
	}
	notices = s.legacy.Apply(index, entry, func(legacy.Record, bool) {})
	*s = *convertState(s.legacy)
	return notices, true
}

// storageOfLegacyRequest returns the name of the storage that a RequestNewest gives by its group and resource, or "". Such a
// request comes from a DRBD handler of version 0.3.0, which has been waiting for quorum since before the upgrade.
func (s *State) storageOfLegacyRequest(req *api.Request) string {
	if g := s.Groups[req.Group]; g != nil {
		if r, ok := g.Resource(req.Resource); ok {
			return r.StorageName()
		}
	}
	return ""
}

// unmarshalLegacy reads a snapshot of version 0.3.0.
func unmarshalLegacy(b []byte) (*State, error) {
	old, err := legacy.Unmarshal(b)
	if err != nil {
		return nil, err
	}
	return convertState(old), nil
}

// convertState returns the State that means the same as old. The two share slices and maps.
func convertState(old *legacy.State) *State {
	s := &State{
		Lineage:          old.Lineage,
		Parent:           old.Parent,
		Superseded:       old.Superseded,
		Config:           convertConfig(old.Config),
		ConfigIndex:      old.ConfigIndex,
		Digest:           old.Digest,
		StoreDelay:       old.StoreDelay,
		Nodes:            map[string]*Node{},
		Groups:           map[string]*Group{},
		NextID:           old.NextID,
		RequestIDs:       old.OrderIDs,
		History:          old.History,
		Voters:           old.Voters,
		Learners:         old.Learners,
		PairIndex:        old.PairIndex,
		Ancestors:        old.Ancestors,
		Forks:            old.Forks,
		Recovered:        old.Recovered,
		Retimed:          old.Timing.Index > 0,
		Maintenance:      old.Maintenance,
		Stop:             (*ClusterStop)(old.Stop),
		Overrides:        old.OrderedBy,
		Source:           old.Source,
		Digests:          old.Digests,
		ServerOverrides:  old.ServerOrders,
		Acknowledgements: old.Acknowledgements,
		Versions:         old.Versions,
		Refused:          old.Refused,
		Witness:          (*WitnessState)(old.Witness),
	}
	if s.Witness == nil { // a witness applies no entries
		s.legacy = old
	}
	for _, removed := range old.Removed {
		s.Removed = append(s.Removed, RemovedNode(removed))
	}
	for name, n := range old.Nodes {
		s.Nodes[name] = convertNode(n)
	}
	for name, g := range old.Groups {
		s.Groups[name] = convertGroup(g)
	}
	s.keepSettingsInUse(old)
	s.awaitFormerHolders(old)
	s.convertStorage(old)

	if p := old.Pending; p != nil {
		c := s.compare(new(convertConfig(p.Config)))
		scope := s.scopeOf(c)
		c.assignIDs(p.Index, scope.Groups)
		s.Pending = &PendingConfig{
			Index: p.Index, Config: c.next, Digest: p.Digest, Source: p.Source, Scope: scope, Stopped: p.Stopped, Version: p.Version,
		}
		s.Retimed = s.Retimed || s.TimingIsChanging()
	}
	return s
}

// waitForPeer is the value of two_node with which neither node of a pair continues alone. A file can no longer set it.
const waitForPeer config.TwoNode = "stop"

// PairWaitsForPeer reports whether the configuration is one of version 0.3.0 with which a pair does not fail over.
func (s *State) PairWaitsForPeer() bool { return s.Config.TwoNode == waitForPeer }

// convertConfig completes a stored configuration. The other new defaults come when the operator reloads the file.
func convertConfig(c config.Cluster) config.Cluster {
	c.Groups = slices.Clone(c.Groups)
	hasDatabase := false
	for i := range c.Groups {
		g := &c.Groups[i]
		g.Resources = convertResources(g.Resources)
		_, isDatabase := g.Database()
		hasDatabase = hasDatabase || isDatabase
	}

	// This version lacks the rules for a pair with further nodes, and for a database in a split brain. The package refuses
	// to upgrade such a cluster, but a reboot starts the new daemon anyway.
	switch voters := len(c.Voters()); {
	case voters > 2:
		c.TwoNode = ""
	case voters == 2 && (len(c.Nodes) > 2 || hasDatabase && c.TwoNode == config.Takeover):
		c.TwoNode = waitForPeer
	}
	return c
}

// convertResources gives DRBD resources the claim that their agent now declares. The claim names the storage in the log,
// so without it the records would be lost at the next change of the configuration.
func convertResources(list []config.Resource) []config.Resource {
	list = slices.Clone(list)
	for i := range list {
		if r := &list[i]; r.Agent == "drbddisk" {
			name := cmp.Or(r.Params["resource"], "all")
			if len(r.Args) > 0 {
				name = r.Args[0]
			}
			r.Claims = []string{"drbddisk::" + name}
		}
	}
	return list
}

func convertNode(old *legacy.Node) *Node {
	n := &Node{
		RaftID:             old.RaftID,
		Joined:             old.Joined,
		Boot:               old.Boot,
		RunID:              old.Start,
		EverJoined:         old.EverJoined,
		Standby:            old.Standby,
		Hardware:           old.Hardware,
		Offline:            old.Offline || old.EverJoined && !old.Joined,
		Unconfirmed:        old.Unconfirmed,
		StandbyUntilReboot: old.StandbyUntilReboot,
		Rebooting:          old.Rebooting,
		Maintenance:        old.Maintenance,
		ThawIndex:          old.AwaitedIndex(), // the node's silence proves nothing until it has confirmed its settings
		FencedBoot:         old.FencedBoot,
		ResetBoot:          old.ResetBoot,
		Watchdog:           old.Watchdog,
		Retired:            old.Retired,
		Devices:            old.Devices,
		Forgotten:          old.Forgotten,
		Predecessor:        Predecessor(old.Predecessor),
	}
	if job := old.Fencing; job != nil {
		n.Fencing = &FenceJob{
			Index: job.Index, Boot: job.Boot, Executor: job.Executor, RunID: job.Start, Cause: job.Cause, Group: job.Group, By: job.By,
			EvenIfOnline: job.EvenIfOnline, Tries: job.Tries, LastError: job.LastError, LastOutput: job.LastOutput,
		}
	}
	return n
}

func convertGroup(old *legacy.Group) *Group {
	g := &Group{
		Index:         old.Index,
		Started:       old.Started,
		Ownership:     ownershipOf(old),
		Owner:         old.Owner,
		Last:          old.Last,
		Destination:   old.Destination,
		MayRunOnNodes: slices.Clone(old.Ran),
		Unproven:      old.Unproven,
		RanTwice:      old.Contested,
		Regained:      old.Regained,
		SelfFencing:   Revision(old.SelfFencing),
		UnfencedOwner: old.Displaced,
		Adoption:      Adoption{Phase: adoptionOf(old), Found: old.Adoption.Found, Only: old.Adoption.Only},
		Inherited:     old.Inherited,
		Target:        targetOf(old),
		Halted:        old.Halted,
		Restart:       old.Restart,
		Interrupted:   old.Interrupted,
		Granted:       convertResources(old.Granted),
		Added:         old.Added,
		Maintenance:   old.Maintenance,
		Unmanaged:     old.Unmanaged,
		Moved:         old.Moved,
		TimedMove:     (*TimedMove)(old.TimedMove),
		Bans:          old.Bans,
		Failures:      slices.Clone(old.Failures),
		Blocks:        old.Blocks,
		FailedStarts:  old.FailedStarts,
		FencedNode:    old.FencedNode,
		Reported:      old.Reported,
		Cleaned:       old.Cleaned,
		Spec:          old.Spec,
		Old:           convertResources(old.Old),
	}
	g.Spec.Resources = convertResources(old.Spec.Resources)
	for i := range g.Failures {
		g.Failures[i].FirstIndex = g.Failures[i].Index
	}
	if old.Changed {
		g.Line = LineOutdated
		if old.TrimmedForLine {
			g.Line = LineTrimming
		}
		g.Trimmed = old.Trimmed
	}

	// A group that was forced onto a node with failing checks stays there. A forced move that was still waiting becomes an
	// ordinary one, because the consent to a loss of data is no longer kept for later.
	if old.IgnoreChecks && old.Moved != "" && g.HasArrived() {
		g.ForcedMove = &ForcedMove{Index: old.Index}
		for _, need := range g.Spec.Needs {
			if !need.Strict {
				g.ForcedMove.IgnoredChecks = append(g.ForcedMove.IgnoredChecks, need.Check)
			}
		}
	}
	return g
}

func ownershipOf(old *legacy.Group) OwnershipPhase {
	switch {
	case old.Owner == "" && old.AddressesHeld:
		return ReleasedWhileDisplacing
	case old.Owner == "":
		return Unowned
	case old.AddressesHeld:
		return Displacing
	case old.HandedOver:
		return HandedOver
	}
	return Owned
}

func adoptionOf(old *legacy.Group) AdoptionPhase {
	switch {
	case !old.Adoption.Open:
		return AdoptionClosed
	case old.Adoption.Only != "":
		return AdoptionRestricted
	}
	return AdoptionOpen
}

func targetOf(old *legacy.Group) TargetPhase {
	switch {
	case old.Removed:
		return TargetRemoved
	case old.Suspended:
		return TargetSuspended
	case !old.Wanted:
		return TargetStopped
	}
	return TargetStarted
}

// keepSettingsInUse handles a change of the timing or of requires that version 0.3.0 has not completed. A node may still
// rely on the previous value, so the value that makes the others wait longer stays until the operator reloads the file.
func (s *State) keepSettingsInUse(old *legacy.State) {
	timing := old.EffectiveTiming().Of(legacy.UseWait)
	s.Config.Keepalive = timing.Keepalive
	s.Config.Deadtime = timing.Deadtime
	for i := range s.Config.Groups {
		def := &s.Config.Groups[i]
		if g := old.Groups[def.Name]; g != nil && g.Owner != "" {
			def.Requires = g.EffectiveRequires()
			s.Groups[def.Name].Spec.Requires = def.Requires
		}
	}
}

// awaitFormerHolders handles a resource that has got another group, and may still run under the previous one. Version
// 0.3.0 made the new group wait for that stop. Now the new group itself counts as possibly running on those nodes.
func (s *State) awaitFormerHolders(old *legacy.State) {
	for _, holder := range old.FormerHolders() {
		for name, g := range old.Groups {
			if g == holder || !holder.UsedToContain(g.Spec.Resources) {
				continue
			}
			for _, node := range holder.Ran {
				s.Groups[name].markMayRunOn(node)
			}
		}
	}
}

// convertStorage moves the records about data from the groups to State.Storage.
func (s *State) convertStorage(old *legacy.State) {
	for _, c := range listStorage(&s.Config) {
		s.Storage = append(s.Storage, Storage{StorageID: c.StorageID, Replication: c.resource.Replication})
	}
	for _, name := range slices.Sorted(maps.Keys(old.Groups)) {
		g, converted := old.Groups[name], s.Groups[name]
		if id, ok := converted.DatabaseID(); ok && !g.Removed {
			s.ensureStorage(id).Database = convertDatabase(g.Database)
		}
		for _, newest := range g.Newest {
			if r, ok := converted.Resource(newest.Resource); ok {
				s.keepNewest(StorageOf(&converted.Spec, r), newest)
			}
		}
	}

	// Version 0.3.0 did not record on which nodes the storage was that no group has any more.
	var anyNode []string
	for _, n := range s.Config.Nodes {
		anyNode = append(anyNode, n.Name)
	}
	for _, shelved := range old.ShelvedCopies {
		r := convertResources([]config.Resource{shelved.Of})[0]
		s.keepNewest(StorageID{Name: r.StorageName(), Nodes: anyNode}, shelved.NewestCopy)
	}
	for _, shelved := range old.Shelved {
		r := shelved.Of
		r.Replication = config.Asynchronous // the mode was not recorded, and this one promises least
		id := StorageID{Name: r.StorageName(), Nodes: anyNode}
		s.Storage = append(s.Storage, Storage{StorageID: id, Replication: r.Replication, Database: convertDatabase(shelved.Database)})
	}
}

// ensureStorage returns the record of some storage, and adds a blank one if there is none.
func (s *State) ensureStorage(id StorageID) *Storage {
	if FindStorage(s.Storage, id) == nil {
		s.Storage = append(s.Storage, Storage{StorageID: id})
	}
	return FindStorage(s.Storage, id)
}

// keepNewest stores a record about the newest copy. A removed group and its successor may each have one, and the later
// record counts.
func (s *State) keepNewest(id StorageID, old legacy.NewestCopy) {
	if st := s.ensureStorage(id); !st.Newest.Exists() || old.Index > st.Newest.Index {
		st.Newest = NewestCopy{Holder: old.Holder, Index: old.Index, Presumed: old.Presumed, Disputed: old.Disputed, Diverged: old.Diverged}
	}
}

func convertDatabase(old legacy.Database) Database {
	d := Database{
		Index:           old.Index,
		Version:         Version(old.Version),
		Primary:         old.Primary,
		Identity:        old.Identity,
		Set:             old.Set,
		AloneSince:      old.AloneSince,
		Position:        old.Position,
		Provisional:     old.Unconfirmed,
		Forced:          old.Forced,
		Successor:       old.Successor,
		Electing:        old.Electing,
		Failed:          old.Failed,
		MayBeRestored:   old.MayBeRestored,
		Unverified:      old.Unverified,
		MayHaveDiverged: old.MayHaveDiverged,
	}
	if old.Before != nil {
		d.Before = new(convertDatabase(*old.Before))
	}
	if lost := old.Diverged; lost != nil && !slices.Contains(d.Unverified, lost.Node) {
		d.Unverified = append(slices.Clip(d.Unverified), lost.Node) // its writes from the split brain must not be rewound
	}
	return d
}
