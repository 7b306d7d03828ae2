package legacy

import (
	"haven/cluster/api"
)

// OutageRecord only adds to the history that the whole cluster was down.
type OutageRecord struct {
	Since   int64  `json:"i,omitempty"` // the earliest possible start, in Unix milliseconds; 0: unknown
	Reason  string `json:"y,omitempty"`
	Planned bool   `json:"p,omitempty"` // an operator had stopped the cluster
}

func (r *OutageRecord) apply(_ *State, _ entryInfo) (api.Notice, bool) {
	level := api.LevelError
	if r.Planned {
		level = api.LevelInfo
	}
	return api.Notice{Level: level, Kind: api.NoticeOutage, Since: r.Since, Text: r.Reason}, true
}

// AppendHistory adds a notice to the history, and drops the oldest ones beyond its limits. Outside Apply, it is
// only for a state that is not in use yet: that of a fork, or one that a witness has received.
func (s *State) AppendHistory(n api.Notice) {
	s.History = append(s.History, n)
	first := max(len(s.History)-maxHistory, 0)
	if n.Others != "" {
		size := 0
		for i := len(s.History) - 1; i > first; i-- {
			size += len(s.History[i].Others)
			if size > maxOthersBytes {
				first = i
				break
			}
		}
	}
	s.History = s.History[first:]
}
