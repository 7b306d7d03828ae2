package configure

import (
	"context"
	"fmt"
	"slices"

	"haven/cmd/haven/internal/drbdsetup"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// offerDRBDSetup offers to correct the setup of DRBD for the groups that a change has added or changed. A failure is only
// a warning, because the change itself has succeeded.
func (ap *applier) offerDRBDSetup(ctx context.Context, applied control.Applied) {
	found := slices.DeleteFunc(slices.Clone(applied.Warnings), func(p problem.Problem) bool {
		isAboutGroup := func(change config.Change) bool { return change.Group == p.Group }
		return !drbdsetup.IsCorrectable(p) || !slices.ContainsFunc(applied.Diff, isAboutGroup)
	})
	if _, err := drbdsetup.Offer(ctx, ap.env, ap.client, found, ap.confirm.Confirmed()); err != nil {
		fmt.Fprintf(ap.env.Err, "warning: %v\n", err)
	}
}
