package health

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

// Ready reports whether a group runs, and would survive the loss of any one node without a known risk. An acknowledgement
// changes nothing about that, because it repairs nothing.
func Ready(g api.GroupStatus) bool {
	return g.Takeover != "" && g.Stranded == "" && len(g.Risks) == 0
}

// UnacknowledgedRisks returns those risks of a group's takeover that no operator has acknowledged. Assess makes each risk
// a problem with the same key.
func (h Verdict) UnacknowledgedRisks(g api.GroupStatus) []problem.Problem {
	return slices.DeleteFunc(slices.Clone(g.Risks), func(r problem.Problem) bool { return !hasKey(h.Problems, r.Key()) })
}

// Failover says which node would take a running group over and at what risk, and which loss the group would not
// survive. It returns nothing for a group that does not run, or without a coordinator. now is in Unix milliseconds.
func Failover(g api.GroupStatus, now int64) (texts []string) {
	if g.Takeover != "" {
		risks := slices.Clone(g.Risks)
		text := g.Takeover + " can take over (" + describeEvidence(g.Evidence, now) + ")"
		if len(risks) > 0 {
			text = g.Takeover + " would take over"
		}
		conjunction := ", but "
		for _, r := range slices.CompactFunc(risks, func(a, b problem.Problem) bool { return a.Headline == b.Headline }) {
			text += conjunction + r.Headline
			conjunction = ", and "
		}
		texts = append(texts, text)
	}
	if g.ManualTakeover != "" && g.ExposedStorage != "" {
		return append(texts, g.ManualTakeover+" can take over only after you have confirmed that "+g.Owner+" is off")
	}
	if g.Stranded != "" {
		texts = append(texts, g.Stranded)
	}
	return texts
}

// inSandbox introduces the result of a partial rehearsal, which would otherwise read like a failure of the real service.
const inSandbox = "in a sandbox without network or shared storage, "

// describeEvidence says why a standby without risks is believed to be ready.
func describeEvidence(e api.Evidence, now int64) string {
	ago := phrase.Ago(time.Duration(now-e.Timestamp) * time.Millisecond)
	text := "no known obstacle"
	switch e.Kind {
	case api.EvidenceRan:
		text = "ran there " + ago
		if e.Partial != "" {
			text += "; partly rehearsed: " + inSandbox + e.Partial
		}
	case api.EvidenceRehearsed:
		text = "rehearsed " + ago + ", started in " + phrase.Duration(time.Duration(e.Took)*time.Millisecond)
	case api.EvidencePartial:
		text = "partly rehearsed " + ago + ": " + inSandbox + e.Partial
	case api.EvidenceFailed:
		text = "a rehearsal failed " + ago
	}
	if e.NotRehearsed != "" {
		text += "; not rehearsed: " + e.NotRehearsed
	}
	return text
}

// addRisks adds the risks of the takeovers whose cause is not reported already. So addRisks must run last.
func (a *assessment) addRisks() {
	reported := map[problem.Key]bool{}
	for _, p := range a.problems {
		reported[p.Key()] = true
	}
	for _, g := range a.status.Groups {
		for _, r := range g.Risks {
			if reported[r.Key()] {
				continue
			}
			reported[r.Key()] = true
			a.problems = append(a.problems, a.asWarningOfGroup(r))
		}
	}
}

// asWarningOfGroup gives a problem that endangers the failover of one group a headline that says so. The node
// of the problem may own the group already, for example because the failover has just happened.
func (a *assessment) asWarningOfGroup(p problem.Problem) problem.Problem {
	if p.Group == "" || !p.Code.Kind().EndangersFailover {
		return p
	}
	if isShortened := strings.HasSuffix(p.Headline, "…"); !isShortened { // otherwise the cause has the headline in full
		p.Cause = lines(p.Headline, p.Cause)
	}
	if g, _ := a.status.FindGroup(p.Group); g.Owner == p.Node {
		p.Headline = headline("%s may not work properly on its owner %s", p.Group, p.Node)
		p.Plural = "may not work properly on their owner " + p.Node
		return p
	}
	p.Headline = headline("%s may not work after a failover to %s", p.Group, p.Node)
	p.Plural = "may not work after a failover to " + p.Node
	return p
}

// isRiskOf reports whether a problem is a risk for the takeover of one of these groups.
func isRiskOf(groups []api.GroupStatus, p problem.Problem) bool {
	return slices.ContainsFunc(groups, func(g api.GroupStatus) bool { return hasKey(g.Risks, p.Key()) })
}

func hasKey(problems []problem.Problem, key problem.Key) bool {
	return slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Key() == key })
}
