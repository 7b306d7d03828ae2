package legacy

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Use is one of the four uses of a timing.
type Use int

// The uses, in the order described above.
const (
	UseHeartbeats Use = iota
	UseSilence
	UseLease
	UseWait
	numUses
)

// Times has the durations for one Use.
type Times struct {
	config.Timing
	// Promise is deadtime minus keepalive. It is stored separately, because a longer keepalive makes it shorter.
	Promise time.Duration `json:"p"`
}

// Timing is the timing in use. The configuration has the one that is wanted.
type Timing struct {
	Index uint64 `json:"i,omitempty"` // of the newest step or new goal; 0: it has never changed
	Short Times  `json:"s"`
	// During a change the last LongUses uses have Long.
	Long     Times `json:"l,omitzero"`
	LongUses Use   `json:"n,omitempty"`
}

// TimingRecord takes the next step of a change of timing.
type TimingRecord struct {
	Prev uint64 `json:"p,omitempty"` // the entry of the previous step
}

func (r *TimingRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if !s.TimingIsChanging() || s.Timing.Index != r.Prev {
		return api.Notice{}, false
	}
	s.Timing = s.Timing.toward(TimesOf(&s.Config))
	s.Timing.Index = at.index
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeTiming}
	if !s.TimingIsChanging() {
		n.Text = s.Config.Timing().String() + " are now active"
	}
	return n, true
}

// TimesOf returns the times that a configuration asks for.
func TimesOf(c *config.Cluster) Times {
	return Times{Timing: c.Timing(), Promise: c.Deadtime - c.Keepalive}
}

// longest returns the longer of each time.
func (t Times) longest(o Times) Times {
	t.Timing = config.Timing{Keepalive: max(t.Keepalive, o.Keepalive), Deadtime: max(t.Deadtime, o.Deadtime)}
	t.Promise = max(t.Promise, o.Promise)
	return t
}

// Of returns the times of a use.
func (t Timing) Of(u Use) Times {
	if u >= numUses-t.LongUses {
		return t.Long
	}
	return t.Short
}

// toward returns the timing after the next step, without its index. If some times get longer and
// others shorter, the longer ones come first.
func (t Timing) toward(goal Times) Timing {
	shorter := t.Short.longest(goal) == t.Short
	switch {
	case t.LongUses == 0 && shorter:
		return Timing{Short: goal, Long: t.Short, LongUses: numUses - 1}
	case t.LongUses == 0:
		return Timing{Short: t.Short, Long: t.Short.longest(goal), LongUses: 1}
	case shorter && t.LongUses == 1:
		return Timing{Short: t.Short}
	case shorter:
		return Timing{Short: t.Short, Long: t.Long, LongUses: t.LongUses - 1}
	case t.LongUses == numUses-1:
		return Timing{Short: t.Long}
	}
	return Timing{Short: t.Short, Long: t.Long, LongUses: t.LongUses + 1}
}

// Is reports whether all uses have the timing of a configuration.
func (t Timing) Is(c *config.Cluster) bool { return t.LongUses == 0 && t.Short == TimesOf(c) }

// EffectiveTiming returns the timing in use.
func (s *State) EffectiveTiming() Timing {
	if s.Timing.Index == 0 {
		return Timing{Short: TimesOf(&s.Config)}
	}
	return s.Timing
}

// TimingIsChanging reports whether a change of timing is in progress.
func (s *State) TimingIsChanging() bool { return !s.EffectiveTiming().Is(&s.Config) }

// keepTiming is called before a configuration comes into force. The timing in use stays as it is.
func (s *State) keepTiming(index uint64, next *config.Cluster) {
	if t := s.EffectiveTiming(); !t.Is(next) {
		t.Index = index
		s.OldRaceUnit = s.RaceUnit() // depends on the old Timing
		s.Timing = t
	}
}
