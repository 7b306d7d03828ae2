package problem

import (
	"maps"
	"regexp"
	"slices"
	"time"
)

// Code names a kind of problem, such as "node-offline". Scripts, dashboards and acknowledgements depend on codes, so a
// code never changes its meaning.
type Code string

// Kind is what all problems with one code have in common.
type Kind struct {
	// Meaning says in whole sentences what is wrong and what follows from that. Like Advice, it is Markdown for
	// docs/reference/problems.md, and its links are relative to that page.
	Meaning string
	// Advice says in whole sentences what an operator should do. It applies to all problems with the code; the Fix of
	// a problem is more specific.
	Advice string
	// Delay is how long a problem must last before it is alerted. Zero means CritDelay or WarnDelay, by its level.
	Delay time.Duration
	// Hold is how long a problem must be gone before it counts as resolved, so that flapping is one incident. Zero
	// means DefaultHold.
	Hold time.Duration
	// EndangersFailover means that a group may not work on the problem's node. Until the problem is resolved, a
	// failover to that node does not count as ready.
	EndangersFailover bool
}

// The usual values of Kind.Delay and Kind.Hold. An ordinary failover is over within CritDelay, and a quick reboot
// within WarnDelay.
const (
	CritDelay   = 10 * time.Second
	WarnDelay   = time.Minute
	DefaultHold = 10 * time.Second
	// AtOnce is for a problem that has already waited for a timeout of its own.
	AtOnce time.Duration = -1
)

var (
	kinds     = map[Code]Kind{}
	validCode = regexp.MustCompile(`^[a-z][a-z0-9]*(-[a-z0-9]+)*$`)
)

// Declare adds a code, and returns it. It is for the initialization of package variables, and not safe for concurrent
// use. It panics if the code is declared already, is not lowercase words with hyphens, or has no Meaning.
func Declare(code Code, k Kind) Code {
	if code.Known() || !validCode.MatchString(string(code)) || k.Meaning == "" {
		panic("problem: the declaration of " + string(code) + " is invalid or a duplicate")
	}
	kinds[code] = k
	return code
}

// Codes returns the codes that this program has declared, sorted. The reference of the problems is generated from them.
func Codes() []Code { return slices.Sorted(maps.Keys(kinds)) }

// Known reports whether this program has declared the code. A node with a newer version may have others.
func (c Code) Known() bool {
	_, ok := kinds[c]
	return ok
}

// Kind returns the declaration of the code, or the zero Kind if it is not Known.
func (c Code) Kind() Kind { return kinds[c] }
