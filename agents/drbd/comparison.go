package drbd

import (
	"errors"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// The cluster records which copy is newer only while a resource is in a group, and only under the resource's name. Of a
// resource that is new, renamed or added again, the peer may have writes that nobody has recorded. So a node promotes such
// a copy only after DRBD has compared it with the peer's, and remembers that comparison in a file.

// firstConnectWait is how long an uncompared copy waits for its peer. It exceeds DRBD's default connect-int, after which
// a failed attempt to connect is repeated.
const firstConnectWait = 15 * time.Second

// comparisons knows which of the kept copies are covered by the cluster's record. The zero value is ready.
type comparisons struct {
	mu         sync.Mutex
	byResource map[string]*comparison
}

type comparison struct {
	keptSince time.Time
	isDone    bool // also if the marker cannot be written
}

// comparisonMarker is the file that exists from the first comparison until the resource leaves its group.
func (k *Kernel) comparisonMarker(resource string) nodefile.File {
	return k.marker(resource + ".compared")
}

func (k *Kernel) hasComparisonMarker(resource string) bool {
	exists, _ := k.comparisonMarker(resource).Exists() // in doubt, the copies are compared again
	return exists
}

// needsNoComparison reports whether a copy cannot lack unrecorded writes: it is current, DRBD itself refuses to promote
// it before a resync, the cluster records it as the newest, or the group has no other node.
func needsNoComparison(kept *agents.KeptCopy, s *Status) bool {
	awaitsResync := s.diskState() == Inconsistent || s.diskState() == Outdated
	return s.IsCurrent() || awaitsResync || kept.Newest == kept.Node || len(kept.Peers) == 0
}

// observe notes the state of a kept copy.
func (c *comparisons) observe(k *Kernel, kept *agents.KeptCopy, s *Status) error {
	isDone := needsNoComparison(kept, s)
	c.note(s.Resource, isDone)
	if !isDone || k.hasComparisonMarker(s.Resource) {
		return nil
	}
	if err := k.comparisonMarker(s.Resource).Write(nil); err != nil {
		return diag.Errorf("record that %s has been compared with its peer: %w", diag.Own(s.Resource), err)
	}
	return nil
}

func (c *comparisons) note(resource string, isDone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byResource == nil {
		c.byResource = map[string]*comparison{}
	}
	if c.byResource[resource] == nil {
		c.byResource[resource] = &comparison{keptSince: time.Now()}
	}
	if isDone {
		c.byResource[resource].isDone = true
	}
}

func (c *comparisons) get(resource string) (entry comparison, isKept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.byResource[resource]; known != nil {
		return *known, true
	}
	return comparison{}, false
}

// forgetOthers undoes observe for the resources that are not among the copies, and ends their Hold, which nobody would
// lift. It leaves the markers that this daemon has never observed, which may be those of another daemon on this machine.
func (c *comparisons) forgetOthers(k *Kernel, copies []*agents.KeptCopy) error {
	var errs []error
	for _, resource := range c.dropOthers(copies) {
		errs = append(errs, k.comparisonMarker(resource).Remove(), k.holdMarker(resource).Remove())
	}
	return errors.Join(errs...)
}

func (c *comparisons) dropOthers(copies []*agents.KeptCopy) (dropped []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for resource := range c.byResource {
		if !slices.ContainsFunc(copies, func(kept *agents.KeptCopy) bool { return covers(kept.Resource, resource) }) {
			delete(c.byResource, resource)
			dropped = append(dropped, resource)
		}
	}
	return dropped
}

// isMissing reports whether a resource has not been compared with its peer since it joined its group.
func (c *comparisons) isMissing(k *Kernel, resource string) bool {
	entry, _ := c.get(resource)
	return !entry.isDone && !k.hasComparisonMarker(resource)
}

// isOverdue is like isMissing, but false while DRBD may still be making its first connection. Otherwise a new group would
// start on whichever node happens to report that connection first.
func (c *comparisons) isOverdue(k *Kernel, resource string) bool {
	entry, isKept := c.get(resource)
	return isKept && time.Since(entry.keptSince) >= firstConnectWait && c.isMissing(k, resource)
}
