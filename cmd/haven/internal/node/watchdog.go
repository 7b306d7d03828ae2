package node

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
)

func testWatchdogCommand(env *cli.Env) *cobra.Command {
	return irreversibleRequestCommand(env, api.RequestTestWatchdog, "test-watchdog NODE", "Test the watchdog of an idle node with a real reset",
		func(_ context.Context, _ *control.Client, r control.Report, n api.NodeStatus) (string, error) {
			if n.Name == r.Node {
				return "", cli.Errorf(api.CodeUnsatisfied, "the test resets %s, so it could not show the result here: run the command on another node", n.Name)
			}
			if n.Watchdog == 0 {
				return "", cli.Errorf(api.CodeUnsatisfied, "%s has no armed watchdog: haven doctor on that node says why", n.Name)
			}
			return fmt.Sprintf(`node %s will stop feeding its watchdog, which must reset it within %v.
That has the effect of a power failure: all programs on %[1]s end at once, also those
that Haven does not manage, and lose what they have not written to disk.`,
				n.Name, time.Duration(n.Watchdog)*time.Millisecond), nil
		})
}
