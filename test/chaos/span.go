package main

import (
	"slices"
	"time"
)

// span is a time interval.
type span struct{ from, to time.Time }

func (s span) length() time.Duration { return s.to.Sub(s.from) }

// intersect returns the intersection of two spans. Its length is not positive if
// there is none.
func (s span) intersect(o span) span {
	if o.from.After(s.from) {
		s.from = o.from
	}
	if o.to.Before(s.to) {
		s.to = o.to
	}
	return s
}

// subtract returns the parts of s that the others do not cover.
func (s span) subtract(others []span) (left []span) {
	others = slices.Clone(others)
	slices.SortFunc(others, func(a, b span) int { return a.from.Compare(b.from) })
	for _, o := range others {
		if o.to.Before(s.from) || !o.from.Before(s.to) {
			continue
		}
		if o.from.After(s.from) {
			left = append(left, span{s.from, o.from})
		}
		s.from = o.to
		if !s.from.Before(s.to) {
			return left
		}
	}
	return append(left, s)
}

func total(spans []span) (sum time.Duration) {
	for _, s := range spans {
		sum += s.length()
	}
	return sum
}
