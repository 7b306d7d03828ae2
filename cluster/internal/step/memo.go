package step

import (
	"time"

	"haven/internal/clock"
)

// Memo keeps, by group, a costly answer that all related groups ask for in turn. It follows the rule of the Cache, but
// keeps no answer beyond the present instant. The zero value is ready to use.
type Memo[T any] map[string]memoized[T]

type memoized[T any] struct {
	answer   T
	revision Revision
	at       clock.Instant
	deadline time.Duration
}

// Get returns the answer for a group, and calls compute unless a valid answer is known. In both cases the caller depends
// on the deadlines that compute checks.
func (m *Memo[T]) Get(s *Context, group string, compute func() T) T {
	known := (*m)[group]
	if known.at != s.Now || !s.Cache.IsValid(group, known.revision) {
		known = memoized[T]{revision: s.Cache.Revision(), at: s.Now}
		known.deadline = s.NextDeadline(func() { known.answer = compute() })
		if *m == nil {
			*m = Memo[T]{}
		}
		(*m)[group] = known
	}
	s.WakeIn(known.deadline)
	return known.answer
}
