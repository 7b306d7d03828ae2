package cli

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/phrase"
)

// TakeoverRisk returns a warning about the node that would get a group from its owner, or "". The risk would not prevent
// a failover, but planned work can wait, and an operator can acknowledge the warning.
func TakeoverRisk(verdict health.Verdict, g api.GroupStatus) string {
	risks := verdict.UnacknowledgedRisks(g)
	if len(risks) == 0 {
		return ""
	}
	return fmt.Sprintf("%s would move to %s, but %s (correct that, or acknowledge it: haven problem ack %s --reason TEXT)",
		g.Name, g.Takeover, risks[0].Headline, phrase.Shell(risks[0].Key().Words()...))
}

// standbyRisks returns the TakeoverRisk of each group that leaves a node for its standby, in whole lines.
func standbyRisks(before api.Status, changes []api.Transition, requests []api.Request) (text string) {
	if !slices.ContainsFunc(requests, func(req api.Request) bool { return req.Verb == api.RequestStandby }) {
		return ""
	}
	verdict := health.Assess(before, nil)
	for _, x := range changes {
		g, _ := before.FindGroup(x.Group)
		if risk := TakeoverRisk(verdict, g); risk != "" && x.To == g.Takeover {
			text += risk + "\n"
		}
	}
	return text
}
