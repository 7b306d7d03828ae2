// Package span calculates with intervals of time.
package span

import (
	"slices"
	"time"
)

// Span is a time interval.
type Span struct{ From, To time.Time }

// Since returns the span from t until now.
func Since(t time.Time) Span { return Span{t, time.Now()} }

// Extend returns the span that ends d later.
func (s Span) Extend(d time.Duration) Span { return Span{s.From, s.To.Add(d)} }

// Length is negative if the span ends before it begins.
func (s Span) Length() time.Duration { return s.To.Sub(s.From) }

// Intersect returns the intersection of two spans. Its length is not positive if
// there is none.
func (s Span) Intersect(o Span) Span {
	if o.From.After(s.From) {
		s.From = o.From
	}
	if o.To.Before(s.To) {
		s.To = o.To
	}
	return s
}

// Subtract returns the parts of s that the others do not cover.
func (s Span) Subtract(others []Span) (left []Span) {
	others = slices.Clone(others)
	slices.SortFunc(others, func(a, b Span) int { return a.From.Compare(b.From) })
	for _, o := range others {
		if o.To.Before(s.From) || !o.From.Before(s.To) {
			continue
		}
		if o.From.After(s.From) {
			left = append(left, Span{s.From, o.From})
		}
		s.From = o.To
		if !s.From.Before(s.To) {
			return left
		}
	}
	return append(left, s)
}

// Total sums the lengths of spans.
func Total(spans []Span) (sum time.Duration) {
	for _, s := range spans {
		sum += s.Length()
	}
	return sum
}

// History records the spans in which a condition holds. It is not safe for concurrent use.
type History struct {
	past  []Span
	begin time.Time // of the current span; zero: the condition does not hold
}

// Begin records that the condition holds from t on, unless it holds already.
func (h *History) Begin(t time.Time) {
	if h.begin.IsZero() {
		h.begin = t
	}
}

// End records that the condition holds no longer.
func (h *History) End() {
	if !h.begin.IsZero() {
		h.past = append(h.past, Since(h.begin))
		h.begin = time.Time{}
	}
}

// After returns the spans that had not ended at t. The current one lasts until now.
func (h *History) After(t time.Time) []Span {
	spans := slices.DeleteFunc(slices.Clone(h.past), func(s Span) bool { return !s.To.After(t) })
	if !h.begin.IsZero() {
		spans = append(spans, Since(h.begin))
	}
	return spans
}
