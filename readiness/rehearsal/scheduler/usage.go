package scheduler

import (
	"os"
	"slices"

	"haven/control"
	"haven/readiness/internal/servicefiles"
)

// Usage returns the files that a group has used in its newest rehearsal on this node. It may hang on a file system.
func (s *Scheduler) Usage(group string) (u servicefiles.Usage) {
	was, e := s.snapshot(group)
	if e == nil {
		return u
	}
	switch outcome := was.Trial.Outcome; {
	case outcome.Verdict == control.RehearsalPassed:
		u.Rehearsal = servicefiles.RehearsalPassed
	case outcome.Failure != nil:
		u.Rehearsal = servicefiles.RehearsalIncomplete
	}
	// A standby soon renews a rehearsal that has expired, but an owner does not.
	if !was.runsHere || was.Trial.holdsFor(was.current) {
		u.Read = was.Footprint.Read
	}
	u.Written = slices.Clone(was.Footprint.Created)
	for _, name := range was.Footprint.Written {
		if info, err := os.Lstat(name); err == nil && !info.IsDir() { // a directory has only gained a file
			u.Written = append(u.Written, name)
		}
	}
	return u
}
