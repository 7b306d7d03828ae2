package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var timingPending = declare("timing-pending", "A change of `keepalive` and `deadtime` is waiting for a node that is offline.")

// TimingChange describes the change of keepalive and deadtime that is in progress in s; s.Timing must
// not be nil. away lists the nodes that it waits for and that are not in contact.
func TimingChange(s api.Status) (text string, away []string) {
	t := s.Timing
	for _, n := range s.Nodes {
		if slices.Contains(t.WaitsFor, n.Name) && n.State == api.NodeOffline {
			away = append(away, n.Name)
		}
	}
	goal := config.Timing{Keepalive: time.Duration(t.Keepalive) * time.Millisecond,
		Deadtime: time.Duration(t.Deadtime) * time.Millisecond}
	waits := "waiting for every node to confirm"
	if len(away) > 0 {
		waits = "waiting for " + strings.Join(away, " and ")
	}
	return fmt.Sprintf("%s are not active yet: %s; until then deadtime is %s", goal, waits,
		config.FormatDuration(time.Duration(t.DeadtimeInUse)*time.Millisecond)), away
}

// assessTiming warns of a change of timing that does not end by itself.
func (a *assessment) assessTiming(s api.Status) {
	if s.Timing == nil {
		return
	}
	if text, away := TimingChange(s); len(away) > 0 {
		a.report(problem.Problem{
			Code:     timingPending,
			Level:    problem.Warn,
			Headline: headline("the change of keepalive and deadtime is waiting for %s", abbreviate(away)),
			Cause:    text,
			Fix:      lines("bring "+phrase.And(away)+" back online", confirmIfOff(away[0])),
		})
	}
}
