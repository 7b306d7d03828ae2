package main

import (
	"slices"

	"haven/config"
)

// exceptions are what the administrator has given up by an explicit choice. docs/promises.md states each of them.
type exceptions struct {
	// misreported has the machines that Haven was told are off, although they run. A group may then run there and
	// elsewhere too, and lose writes.
	misreported []string
	// forced has the volumes and databases that a forced move has touched. They may lose writes until the status is OK.
	forced []string
	// givenUp counts, by volume or database, the acknowledged writes that were lost under an exception.
	givenUp map[string]int
}

// allowsOverlap reports whether a group may start on one machine while it runs on another.
func (e *exceptions) allowsOverlap(a, b string) bool {
	return slices.Contains(e.misreported, a) || slices.Contains(e.misreported, b)
}

// newlyLost returns how many of the writes that a node lacks are not covered by an exception.
func (e *exceptions) newlyLost(data string, lacking int) int {
	mayLose := len(e.misreported) > 0 || slices.Contains(e.forced, data)
	if mayLose || lacking < e.givenUp[data] {
		e.givenUp[data] = lacking
	}
	return lacking - e.givenUp[data]
}

// force notes a forced move of a group.
func (e *exceptions) force(g config.Group) {
	e.forced = append(e.forced, g.Name) // the name of its database
	for _, r := range g.Resources {
		if r.Agent == "drbddisk" {
			e.forced = append(e.forced, r.Args[0])
		}
	}
}

// endExceptionsIfOK lets the promises hold in full again, if all machines are back and each status says OK.
func (o *oracle) endExceptionsIfOK() {
	if len(o.excepted.misreported) == 0 && len(o.excepted.forced) == 0 {
		return
	}
	isNotOK := func(node string) bool { return !o.saysOK(node) }
	if o.allRunOnce() && o.allAreUndisturbed() && !slices.ContainsFunc(o.consoles(), isNotOK) {
		o.excepted.misreported = nil
		o.excepted.forced = nil
	}
}
