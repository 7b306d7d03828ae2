package coordinator

import (
	"strings"

	"haven/cluster/api"
)

// HandOverIfDiskFails hands over when this coordinator cannot write, but only if others can take over:
// a majority without it has stored a test entry and is not leaving. Otherwise, for example
// when all disks are full, it stays. Beats and echoes need no disk, so all groups keep
// running.
func (c *Coordinator) HandOverIfDiskFails() {
	if c.consensus.DiskState().Fault == "" {
		c.testIndex = 0
		return
	}
	if !c.lead.Active || c.lead.Resigned {
		return
	}
	if c.testIndex == 0 {
		c.consensus.ProposeEmpty()
		c.testIndex = c.log.Last()
	}
	writable := 0
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		stays := c.Leaving || !c.isLeaving(node) // a leaving node counts if this one is leaving too
		if node != c.Self && stays && c.canWrite(node) && c.log.Match(id) >= c.testIndex {
			writable++
		}
	}
	if writable > len(c.log.State.Voters)/2 && c.consensus.HasOtherNodeVoter(c.Self) {
		c.Note(api.LevelWarn, api.NoticeCoordinator, "", "", "handing over to another coordinator: this node cannot write the cluster's log")
		c.consensus.SendLeave()
	}
}

// diskFault returns why a node cannot write, as last reported, or "".
func (c *Coordinator) diskFault(node string) string {
	if node == c.Self {
		return c.consensus.DiskState().Fault
	}
	if p := c.peers[node]; p != nil {
		return p.Disk.Fault
	}
	return ""
}

// canWrite reports whether a voter answers and can write.
func (c *Coordinator) canWrite(node string) bool {
	if c.diskFault(node) != "" {
		return false
	}
	return node == c.Self || c.peers[node].hasAnswered() && c.lease.hears(node)
}

// logUnwritable returns an explanation if failed disks leave no majority that can store
// entries, or "".
func (c *Coordinator) logUnwritable() string {
	writable := 0
	var faults []string
	nodes := map[string][]string{} // by fault
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		if c.canWrite(node) {
			writable++
		} else if fault := c.diskFault(node); fault != "" {
			if nodes[fault] == nil {
				faults = append(faults, fault)
			}
			nodes[fault] = append(nodes[fault], node)
		}
	}
	if writable > len(c.log.State.Voters)/2 || len(faults) == 0 {
		return ""
	}
	for i, fault := range faults {
		faults[i] = strings.Join(nodes[fault], ", ") + ": " + fault
	}
	return "too many nodes cannot write the cluster's log (" + strings.Join(faults, "; ") + ")"
}
