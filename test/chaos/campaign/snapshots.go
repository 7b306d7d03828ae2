package campaign

import (
	"context"
	"slices"
	"time"

	"haven/internal/process"
)

// NoticedAge is the age from which the manual promises that the revert to a snapshot is noticed, with a margin.
const NoticedAge = 65 * time.Second

// Snapshots knows when each member's snapshot was taken. A snapshot serves for several restores, as a nightly backup
// does, so that a fault seldom has to wait for its age. The zero value has none. It is not safe for concurrent use.
type Snapshots struct {
	taken map[string]time.Time
}

// Missing returns the members without a snapshot.
func (s *Snapshots) Missing(members []string) []string {
	return slices.DeleteFunc(slices.Clone(members), func(member string) bool { return !s.taken[member].IsZero() })
}

// Taken records that a member's snapshot has just been taken.
func (s *Snapshots) Taken(member string) {
	if s.taken == nil {
		s.taken = map[string]time.Time{}
	}
	s.taken[member] = time.Now()
}

// Discard makes a member's snapshot count as missing.
func (s *Snapshots) Discard(member string) { delete(s.taken, member) }

// AwaitAge waits until a member's snapshot has NoticedAge, and returns its age.
func (s *Snapshots) AwaitAge(ctx context.Context, member string) (time.Duration, error) {
	err := process.Pause(ctx, NoticedAge-time.Since(s.taken[member]))
	return time.Since(s.taken[member]).Round(time.Second), err
}
