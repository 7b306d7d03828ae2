package cli

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
)

// forwardingProgressInterval is the time between two lines about the connections that are left.
const forwardingProgressInterval = 5 * time.Second

// AwaitForwarding returns when none of the chosen groups has connections on a former owner, and shows what is left
// meanwhile. Call it before anything that would end those connections.
func (env *Env) AwaitForwarding(ctx context.Context, isChosen func(api.Status, api.GroupStatus) bool) error {
	const pollInterval = 100 * time.Millisecond
	client := env.Dial()
	var shown time.Time
	for deadline := time.Now().Add(config.MaxDrainTimeout); time.Now().Before(deadline); {
		report, err := client.Status(ctx)
		if err != nil {
			return err
		}
		g, isLeft := firstForwarding(report, isChosen)
		if !isLeft {
			break
		}
		if left := health.ForwardingText(report.Status, g); left != "" && time.Since(shown) > forwardingProgressInterval {
			shown = time.Now()
			env.PrintStep("waiting for " + g.Name + ": " + left)
		}
		if err := process.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

func firstForwarding(report control.Report, isChosen func(api.Status, api.GroupStatus) bool) (api.GroupStatus, bool) {
	for _, g := range report.Groups {
		if g.Forwarding.InProgress() && isChosen(report.Status, g) {
			return g, true
		}
	}
	return api.GroupStatus{}, false
}

// InvolvesThisNode chooses the groups that the node of the status may have owned, or owns.
func InvolvesThisNode(s api.Status, g api.GroupStatus) bool {
	return !s.OnWitness() && slices.ContainsFunc(g.Why, func(r api.Reason) bool { return r.Node == s.Node })
}
