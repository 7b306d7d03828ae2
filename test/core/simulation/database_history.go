package simulation

import "slices"

// history is the writes that a server has, in their order. A position counts them.
type history []timeline

// timeline is the writes that one primary has taken between its promotion and its end.
type timeline struct {
	promotion int    // its number, among those of the database
	end       uint64 // the position after its last write
}

func (h history) position() uint64 {
	if len(h) == 0 {
		return 0
	}
	return h[len(h)-1].end
}

// write appends a write of a primary.
func (h *history) write(promotion int) {
	if len(*h) == 0 || (*h)[len(*h)-1].promotion != promotion {
		*h = append(*h, timeline{promotion, h.position()})
	}
	(*h)[len(*h)-1].end++
}

// setPrefix sets h to the prefix of from that ends at position. from may be h itself.
func (h *history) setPrefix(from history, position uint64) {
	if position == 0 {
		*h = (*h)[:0]
		return
	}
	last := slices.IndexFunc(from, func(r timeline) bool { return r.end >= position })
	*h = append((*h)[:0], from[:last+1]...)
	(*h)[last].end = position
}

// commonPrefix returns the position up to which two histories are the same.
func (h history) commonPrefix(o history) (position uint64) {
	for i := 0; i < min(len(h), len(o)) && h[i].promotion == o[i].promotion; i++ {
		position = min(h[i].end, o[i].end)
		if h[i].end != o[i].end {
			break
		}
	}
	return position
}

// countMissing returns how many writes of o are missing from h.
func (h history) countMissing(o history) uint64 { return o.position() - h.commonPrefix(o) }
