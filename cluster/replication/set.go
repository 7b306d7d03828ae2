package replication

import "slices"

// Set says which replicas have a primary's acknowledged writes. Both lists are sorted.
//
// Every acknowledged write is on the primary and, unless InSync is empty, on a node of InSync. So while InSync is not
// empty, each WaitFor that can be in effect in the server is a non-empty subset of InSync.
type Set struct {
	WaitFor []string `json:"wait_for,omitempty"`
	InSync  []string `json:"in_sync,omitempty"`
}

// Equal reports whether both sets name the same nodes.
func (s Set) Equal(o Set) bool {
	return slices.Equal(s.WaitFor, o.WaitFor) && slices.Equal(s.InSync, o.InSync)
}

// Alone reports whether only the primary is known to have the newest writes.
func (s Set) Alone() bool { return len(s.InSync) == 0 }

// Current reports whether a replica is in both InSync and WaitFor.
func (s Set) Current(node string) bool {
	return slices.Contains(s.InSync, node) && slices.Contains(s.WaitFor, node)
}

// Next returns the set that follows s. replicas must have been read while s.WaitFor was in effect. Commits wait for the
// replicas that keep up and can take over or, failing that, for any replica that keeps up. strict means that commits
// never stop waiting.
//
// A set reaches the server only after being committed to the log. So InSync grows or becomes empty together with a
// change of WaitFor, and shrinks only when one of the remaining replicas has all earlier writes.
func (s Set) Next(replicas []Replica, canTakeOver func(node string) bool, strict bool) Set {
	var all, wanted []string
	caughtUp := false
	for _, r := range replicas {
		if r.KeepsUp {
			all = append(all, r.Node)
		}
		if r.KeepsUp && canTakeOver(r.Node) {
			wanted = append(wanted, r.Node)
		}
		if r.CaughtUp && slices.Contains(s.WaitFor, r.Node) {
			caughtUp = true
		}
	}
	if wanted == nil {
		wanted = all
	}
	slices.Sort(wanted)

	switch {
	case wanted == nil && strict:
		return s
	case slices.Equal(wanted, s.WaitFor) && caughtUp:
		return Set{WaitFor: wanted, InSync: wanted}
	case slices.Equal(wanted, s.WaitFor):
		return s
	case wanted == nil || s.Alone():
		return Set{WaitFor: wanted}
	}

	inSync := slices.Concat(s.InSync, wanted)
	slices.Sort(inSync)
	return Set{WaitFor: wanted, InSync: slices.Compact(inSync)}
}
