package volume

import (
	"cmp"
	"fmt"

	"haven/agents/drbd"
	"haven/config"
	"haven/internal/phrase"
)

// Resync is the goal that one node has a copy of its peer's data.
type Resync struct {
	Cluster *config.Cluster
	Target  string // the node whose copy is overwritten
	// Newest is the node that alone has the newest data, by the cluster's record; empty if no such node is recorded.
	Newest string
	// Mismatch means that the cluster kept the copies apart after a restore from a backup, when the command began.
	Mismatch bool
}

func (g Resync) decide(s *situation) (decision, error) {
	source, target := s.copies[0], s.copies[1]
	if source.Node == g.Target {
		source, target = target, source
	}
	if g.awaitsJoin(s, source, target) {
		return decision{wait: "waiting for both nodes to join the cluster"}, nil
	}
	if source.Device.State == "" && source.Disk.Metadata == usedMetadata {
		return do(source, bringUp), nil // only the kernel can tell the state of the source's data
	}
	if !source.Device.isComplete() {
		return decision{}, fmt.Errorf("%s has no complete replica of %s to resync from (it is %s): "+
			"%s may have the only up-to-date data",
			source.Node, s.resource, cmp.Or(source.Device.State, "down"), target.Node)
	}

	switch {
	case target.Device.Primary && (!target.isAttached() || !target.ownsDisk()):
		// Attaching a disk to a Primary can deadlock DRBD 9, with all I/O frozen.
		return decision{}, fmt.Errorf("%s is Primary for %s, and a disk is repaired or replaced only on a Secondary. "+
			"First move its group to %s, or stop the group", target.Node, s.resource, source.Node)
	case !target.isAttached():
		return g.attach(s, source, target)
	case !target.ownsDisk():
		return decision{}, fmt.Errorf("%s still uses %s for %s. To replace it while %s is UpToDate, "+
			"first run on %[1]s: drbdadm detach %[3]s", target.Node, target.File.Disk, phrase.Shell(s.resource), source.Node)
	case areKeptApart(source, target):
		return g.discard(s, source, target)
	case needsOverwrite(s, source, target):
		return g.overwrite(s, source, target)
	}

	// Somebody may have created the metadata by hand, at the end of a disk that has data. Connecting overwrites the
	// data.
	isNew := target.Disk.Metadata == freshMetadata && !target.Device.Connected
	if isNew && !s.hasTaken(target, createMetadata) {
		if d, ok := protectData(s, target); !ok {
			return d, nil
		}
	}
	return reconnect(s, source, target), nil
}

func areKeptApart(source, target *Copy) bool { return source.KeptApart || target.KeptApart }

// awaitsJoin reports whether the copies have a mismatch of which neither node knows yet, so that bringUp would connect them.
func (g Resync) awaitsJoin(s *situation, source, target *Copy) bool {
	mayBeRepaired := len(s.taken) > 0 || target.Device.Connected || target.Disk.Metadata == freshMetadata
	return g.Mismatch && !areKeptApart(source, target) && !mayBeRepaired
}

// discard makes the target blank, and waits until the daemons no longer keep the copies apart.
func (g Resync) discard(s *situation, source, target *Copy) (decision, error) {
	if target.Device.Blank || s.hasTaken(target, discardCopy) {
		return decision{wait: "waiting for the cluster to record that the replica on " + target.Node + " is blank"}, nil
	}
	return g.overwrite(s, source, target)
}

// reconnect connects the nodes, and waits until no block differs.
func reconnect(s *situation, source, target *Copy) decision {
	if target.Device.StandAlone {
		return do(target, bringUp)
	}
	// The source may be StandAlone, or still try the address of a machine that has been replaced.
	mayHaveOldAddress := !source.Device.Connected && !s.hasTaken(source, bringUp)
	if source.Device.StandAlone || mayHaveOldAddress {
		return do(source, bringUp)
	}
	if d := s.awaitSync(); d.wait != "" {
		return d
	}
	isSyncing := target.Device.Sync != "" || source.Device.Sync != ""
	if isSyncing || source.Device.OutOfSync || target.Device.OutOfSync {
		return decision{wait: "waiting for DRBD: " + cmp.Or(target.Device.Sync, "blocks are out of sync")}
	}
	return decision{}
}

// needsOverwrite reports whether the target has attached data that DRBD does not replace by itself.
func needsOverwrite(s *situation, source, target *Copy) bool {
	switch {
	case s.hasTaken(target, discardChanges), s.hasTaken(target, invalidate), s.hasTaken(target, createMetadata),
		s.hasTaken(target, discardCopy):
		return false
	case target.Device.Connected: // then only drbdadm verify finds differences
		isIdle := target.Device.State == drbd.UpToDate && target.Device.Sync == "" && source.Device.Sync == ""
		return isIdle && (source.Device.OutOfSync || target.Device.OutOfSync)
	case target.Disk.Metadata == freshMetadata:
		return target.content() != ""
	case s.hasTaken(target, bringUp) && !source.Device.StandAlone && !target.Device.StandAlone:
		return false // the target is about to connect
	}
	return target.Device.isComplete() || target.Disk.isUnrelatedTo(&source.Disk)
}

// overwrite decides how to replace the data on an attached disk.
func (g Resync) overwrite(s *situation, source, target *Copy) (decision, error) {
	if target.Device.Primary {
		return decision{}, fmt.Errorf("%s is Primary for %s, so its data is in use and will not be overwritten. "+
			"To keep its data, run: haven drbd resync %[2]s %[3]s. To discard it, first stop its group",
			target.Node, phrase.Shell(s.resource), phrase.Shell(source.Node))
	}
	reason := fmt.Sprintf("holds a replica of %s: any data that differs from %s would be lost", s.resource, source.Node)
	if question := s.unconfirmed(target, cmp.Or(g.staleSource(source), reason)); question != nil {
		return decision{confirm: question}, nil
	}

	// When two Secondaries connect, DRBD 9 resyncs from the one with the later generation, even if that copy was
	// invalidated. Then neither copy is usable. Only new metadata makes the direction certain.
	mayReverse := !source.Device.Primary && !target.Host.isVersion8()
	switch {
	case areKeptApart(source, target): // DRBD does not know which blocks differ
		return do(target, discardCopy), nil
	case !target.Device.Connected && (mayReverse || target.Disk.isUnrelatedTo(&source.Disk)):
		return do(target, wipe), target.checkDisk(source.Device.Size)
	case source.Device.Primary:
		return do(target, discardChanges), nil
	}
	// Between Secondaries DRBD may choose the other direction in spite of --discard-my-data.
	return do(target, invalidate), nil
}

// staleSource returns why the source lacks writes that the target had, or "".
func (g Resync) staleSource(source *Copy) string {
	if g.Newest != g.Target && source.Device.State != drbd.Outdated {
		return ""
	}
	return "is recorded as having the only up-to-date data: it would be overwritten with the OLDER data of " + source.Node
}

// attach decides for a target that is down or diskless.
func (g Resync) attach(s *situation, source, target *Copy) (decision, error) {
	if source.File.Disk == "" {
		return decision{}, unsupportedLayout(s.resource)
	}
	if err := target.checkDisk(source.Device.Size); err != nil {
		return decision{}, err
	}
	files, err := filesWithDisk(source, target)
	if err == nil && !target.isDefined() {
		err = replaceAddress(&files, g.Cluster, source, target)
	}
	if err != nil {
		return decision{}, err
	}

	stale := g.staleSource(source)
	question := s.unconfirmed(target, stale)
	isOwnCopy := target.ownsDisk() && target.Disk.Metadata == usedMetadata && !target.Disk.isUnrelatedTo(&source.Disk)
	switch {
	case question != nil && stale != "":
		return decision{confirm: question}, nil
	case question != nil && isOwnCopy && !s.hasTaken(target, bringUp):
		return do(target, bringUp), nil // DRBD sends what the target has missed, and discards nothing
	}
	if d, ok := protectData(s, target); !ok {
		return d, nil
	}
	if target.content() != "" {
		return do(target, wipe), nil
	}
	return attachBlank(s, source, target, files), nil
}

// attachBlank returns the next step for a target with a blank disk. files are those of filesWithDisk.
func attachBlank(s *situation, source, target *Copy, files [2]string) decision {
	switch {
	case files[0] != source.File.Text:
		return doWith(source, writeFile, files[0])
	case !target.isDefined() && !s.hasTaken(source, bringUp):
		// A new machine may have a new address, which the source's kernel has to learn now. Once the target has its
		// file, the target can connect by itself, and then nothing shows that the source still has the old address.
		return do(source, bringUp)
	case files[1] != target.File.Text:
		return doWith(target, writeFile, files[1])
	case target.Disk.Metadata == noMetadata:
		return do(target, createMetadata)
	}
	return do(target, bringUp)
}

func unsupportedLayout(resource string) error {
	return fmt.Errorf("%s has several volumes or external metadata: use drbdadm for this", resource)
}
