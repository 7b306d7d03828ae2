package replication

import "slices"

// Election is what is known when a new primary is chosen. The former primary must be out of service, and each
// answer must come from a server that has detached since. Then no write is acknowledged any more.
type Election struct {
	Primary  Machine  // the node that had the primary last
	Identity string   // of the database; empty: any
	InSync   []string // see Set
	// Lossless demands every write that Primary is known to have. Set it if writes were acknowledged without a replica,
	// and must not be lost.
	Lossless bool
	// Asynchronous means that a failure may cost writes. Then it is enough to have all that Primary still has.
	Asynchronous bool
	Answers      map[string]Report // by node
}

// Ineligibility is the reason why a server must not be promoted, or Eligible.
type Ineligibility int

// The results of Election.WhyIneligible.
const (
	Eligible   Ineligibility = iota // it has every acknowledged write
	NotInSync                       // the log does not list it as in sync
	Foreign                         // it has another database
	NoPosition                      // it has not reported its position
	Behind                          // the other node has writes that it is missing
	Uncompared                      // the other node may have such writes
)

// Position returns a node's position, if that is one in the history of this database.
func (e *Election) Position(node string) Position {
	if a := e.Answers[node]; e.Identity == "" || a.Identity == e.Identity {
		return a.Position
	}
	return Position{}
}

// WhyIneligible returns why a server may be missing an acknowledged write, and which other node may have that write.
//
// A server has them all if it is not behind the former primary. It also has them if it is behind no
// node of InSync, because each write is on one of these.
func (e *Election) WhyIneligible(node string) (reason Ineligibility, other string) {
	own, primary := e.Position(node), e.Position(e.Primary.Member())
	switch {
	case !e.Primary.Is(node) && !slices.Contains(e.InSync, node):
		return NotInSync, e.Primary.String()
	case !own.Known && e.Answers[node].Position.Known:
		return Foreign, ""
	case !own.Known:
		return NoPosition, ""
	case primary.Known && own.Offset >= primary.Offset && e.nodeAhead(primary) == "": // else the primary has lost writes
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

// nodeAhead returns a node of InSync that has more than p, or "".
func (e *Election) nodeAhead(p Position) string {
	for _, n := range e.InSync {
		if q := e.Position(n); q.Known && q.Offset > p.Offset {
			return n
		}
	}
	return ""
}

// After returns the set of a new primary: the other candidates that have exactly what it has. It is
// empty if the winner is not eligible.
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
