package simulation

import (
	"fmt"
	"slices"

	"haven/config"
)

// machineImage is what a backup of a whole machine holds beside its store.
type machineImage struct {
	file     config.Cluster
	fileBase string
	replicas map[*volumeCopy]*replicaImage
	servers  map[*server]history
}

// replicaImage is the part of a volumeCopy that is on its disk.
type replicaImage struct {
	data                 writeSet
	disk, peerDisk       string
	blank, diskHasFailed bool
	primary              bool
}

// backUpMachine makes a backup of the store and of all other disks.
func (n *node) backUpMachine() error {
	if err := n.backUp(); err != nil {
		return err
	}
	image := &machineImage{file: n.file, fileBase: n.fileBase, replicas: map[*volumeCopy]*replicaImage{}, servers: map[*server]history{}}
	for _, c := range n.copies {
		replica := &replicaImage{disk: c.disk, peerDisk: c.peerDisk, blank: c.blank, diskHasFailed: c.diskHasFailed, primary: c.primary}
		replica.data.copyFrom(&c.data)
		image.replicas[c] = replica
	}
	for _, db := range n.w.databases {
		s := db.serverOn(n)
		image.servers[s] = slices.Clone(s.history)
	}
	n.disk.image = image
	return nil
}

// restore is the command that puts a backup back.
func (c *command) restore() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	switch option := c.next(); option {
	case "":
	case "known":
		if !n.knownToOthers() {
			return fmt.Errorf("the other nodes do not know everything that %s has stored", n.name)
		}
	case "machine":
		return n.restoreMachine()
	default:
		return fmt.Errorf("a restore has the options known and machine, not %q", option)
	}
	return n.restore()
}

// restoreMachine puts all disks back, in a machine that is off. The bookmark of a database goes back together with its
// data, so the agent cannot notice that.
func (n *node) restoreMachine() error {
	image := n.disk.image
	if n.powered || image == nil {
		return fmt.Errorf("%s has power, or there is no backup", n.name)
	}
	n.file = image.file
	n.fileBase = image.fileBase
	for c, replica := range image.replicas {
		c.untracked.addAll(&c.data)
		c.untracked.removeAll(&replica.data)
		c.wasPrimary = replica.primary
		c.data.copyFrom(&replica.data)
		c.disk = replica.disk
		c.peerDisk = replica.peerDisk
		c.blank = replica.blank
		c.diskHasFailed = replica.diskHasFailed
		c.powerOff() // a backup of a running machine looks like a power cut
	}
	for s, history := range image.servers {
		s.history = slices.Clone(history)
	}
	return n.restore()
}
