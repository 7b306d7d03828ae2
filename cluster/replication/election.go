package replication

import "slices"

// Election is what is known when a new primary is chosen. The former primary must be out of service, and each
// answer must come from a server that has detached since. Then no write is acknowledged any more.
type Election struct {
	Primary  Machine  // the node that had the primary last
	Identity string   // the identity of the database; empty accepts any
	InSync   []string // see Set
	// Lossless demands every write that Primary is known to have. Set Lossless if writes were acknowledged without a
	// replica, and must not be lost.
	Lossless bool
	// Asynchronous means that a failure may cost writes. A server then only needs the writes that Primary still has.
	Asynchronous bool
	Answers      map[string]Report // by node
}

// Ineligibility is the reason why a server must not be promoted, or Eligible.
type Ineligibility int

// The results of Election.WhyIneligible.
const (
	Eligible      Ineligibility = iota // the server has every acknowledged write
	NotInSync                          // the log does not list the server as in sync
	OtherDatabase                      // the server has another database
	NoPosition                         // the server has not reported a position
	Behind                             // another node has writes that the server is missing
	Uncompared                         // another node, whose position is unknown, may have writes that the server is missing
)

// Position returns the position that a node has reported, or an unknown position if the node has another database.
func (e *Election) Position(node string) Position {
	if a := e.Answers[node]; e.Identity == "" || a.Identity == e.Identity {
		return a.Position
	}
	return Position{}
}

// WhyIneligible returns why a server may be missing an acknowledged write, and which other node may have that write.
//
// A server that is not behind the former primary has all acknowledged writes. So does a server that is behind no node
// of InSync, because each write is on at least one node of InSync.
func (e *Election) WhyIneligible(node string) (reason Ineligibility, other string) {
	own, primary := e.Position(node), e.Position(e.Primary.Member())
	switch {
	case !e.Primary.Is(node) && !slices.Contains(e.InSync, node):
		return NotInSync, e.Primary.String()
	case !own.Known && e.Answers[node].Position.Known:
		return OtherDatabase, ""
	case !own.Known:
		return NoPosition, ""
	case primary.Known && own.Offset >= primary.Offset && e.nodeAhead(primary) == "": // a primary behind a replica has lost writes
		return Eligible, ""
	case e.Lossless && own.Offset < primary.Offset:
		return Behind, e.Primary.String()
	}

	if n := e.nodeAhead(own); n != "" {
		return Behind, n
	}
	if e.Asynchronous && primary.Known && own.Offset >= primary.Offset {
		return Eligible, ""
	}
	if i := slices.IndexFunc(e.InSync, func(n string) bool { return !e.Position(n).Known }); i >= 0 {
		return Uncompared, e.InSync[i]
	}
	return Eligible, ""
}

// nodeAhead returns a node of InSync whose position is beyond p, or "".
func (e *Election) nodeAhead(p Position) string {
	for _, n := range e.InSync {
		if e.Position(n).Offset > p.Offset {
			return n
		}
	}
	return ""
}

// After returns the synchronous replicas of a new primary: the other candidates that are at exactly the winner's
// position. The set is empty if the winner is not eligible.
func (e *Election) After(winner string) Set {
	if reason, _ := e.WhyIneligible(winner); reason != Eligible {
		return Set{}
	}
	candidates := append([]string{e.Primary.Member()}, e.InSync...)
	equal := slices.DeleteFunc(candidates, func(n string) bool {
		return n == winner || e.Position(n) != e.Position(winner)
	})
	slices.Sort(equal)
	return Set{WaitFor: equal, InSync: equal}
}
