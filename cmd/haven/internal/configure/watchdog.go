package configure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/editor"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/phrase"
)

// armTimeout bounds the wait for the nodes to arm their watchdogs.
const armTimeout = 20 * time.Second

const watchdogOffer = `Storage needs fencing or a watchdog, and this cluster has neither. A watchdog resets a node
that hangs, or that is isolated and cannot stop its storage. Without a hardware watchdog, softdog is used.`

const tooFewVotes = `storage needs fencing, or a watchdog and three voting nodes: add a witness (haven invite --witness)
and repeat this command with --watchdog, or add a [fencing.NAME] for each node`

// AddWatchdogFlag adds --watchdog to cmd, which accepts the offer of a watchdog in advance.
func AddWatchdogFlag(cmd *cobra.Command, accepted *bool) {
	cmd.Flags().BoolVar(accepted, "watchdog", false, "enable the watchdog without asking, if there is no fence device")
}

// OfferWatchdog offers the watchdog to a cluster that cannot protect storage yet. Unless the offer is accepted in
// advance, OfferWatchdog asks at a terminal, and otherwise prints a hint. It fails if the offer is accepted and the
// watchdog is not armed on every running node afterwards. With --json it prints nothing to standard output.
func OfferWatchdog(ctx context.Context, env *cli.Env, client *control.Client, accepted bool) error {
	current, err := client.Configuration(ctx)
	if err != nil {
		return err
	}
	ap := applier{env: env, client: client}
	switch c := &current.Active; {
	case len(c.Fencing) > 0:
		return nil
	case len(c.Voters()) < 3 && accepted:
		return cli.Errorf(api.CodeBadConfig, "the watchdog is not enabled; %s", tooFewVotes)
	case len(c.Voters()) < 3:
		fmt.Fprintf(env.Err, "warning: %s\n", tooFewVotes)
		return nil
	case !lacksWatchdog(c) && accepted:
		return ap.awaitArmed(ctx)
	case !lacksWatchdog(c):
		return nil
	}

	accepted, err = ap.askForWatchdog(ctx, accepted)
	if err != nil {
		return err
	}
	if !accepted {
		fmt.Fprintln(env.Err, "To enable the watchdog, add --watchdog to this command or to haven configure group.")
		return nil
	}
	return ap.enableWatchdog(ctx, unchanged)
}

// lacksWatchdog reports whether a required watchdog is all that c lacks to protect storage.
func lacksWatchdog(c *config.Cluster) bool {
	return len(c.Fencing) == 0 && len(c.Voters()) >= 3 && c.Watchdog.Mode != config.WatchdogRequired
}

// requireWatchdog returns a change that requires the watchdog, with the timeout that suits the configuration after the
// change next. A timeout that the file already has stays.
func requireWatchdog(next editFunc) editFunc {
	return func(text string, c *config.Cluster) (string, error) {
		changed, err := next(text, c)
		if err != nil {
			return "", err
		}
		return editor.RequireWatchdog(text, offeredTimeout(changed, c.Deadtime)), nil
	}
}

func unchanged(text string, _ *config.Cluster) (string, error) { return text, nil }

// offeredTimeout returns the watchdog's timeout for the text of a haven.toml. It can only predict whether a failover will
// wait for the watchdog. The status warns if the running groups prove the prediction wrong.
func offeredTimeout(text string, deadtime time.Duration) time.Duration {
	loaded, err := haventoml.Parse("", []byte(text))
	if err != nil {
		return config.RecommendedWatchdogTimeout(deadtime, true) // the daemon reports the error
	}
	registry := standard.Source{}.Agents("", false).Registry
	waits := slices.ContainsFunc(loaded.Cluster.Groups, func(g config.Group) bool {
		for i := range g.Resources {
			registry.SetTraits(&g.Resources[i])
		}
		hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
		requiresQuorum := g.Requires == config.RequiresQuorum || hasStorage && !g.RequiresExplicit
		return requiresQuorum && !g.AddressesOnly() && !agents.MayFenceItself(registry, g.Resources)
	})
	return config.RecommendedWatchdogTimeout(loaded.Cluster.Deadtime, waits)
}

// protect enables the watchdog if the operator has accepted in advance, and offers the watchdog if a change is invalid
// without one. It returns the change that is left to apply.
func (ap *applier) protect(ctx context.Context, change editFunc, accepted bool) (editFunc, error) {
	if !accepted {
		first, err := ap.preview(ctx, change)
		if err != nil || len(first.result.Errors) == 0 {
			ap.previewed = &first
			return change, err
		}
	}
	current, err := ap.client.Configuration(ctx)
	if err != nil || !lacksWatchdog(&current.Active) {
		return change, err
	}
	both := func(text string, c *config.Cluster) (string, error) {
		// The change runs twice: first to choose the timeout, and then on the text that has the watchdog.
		text, err := requireWatchdog(change)(text, c)
		if err != nil {
			return "", err
		}
		return change(text, c)
	}
	preview, err := ap.preview(ctx, both)
	valid := len(preview.result.Errors) == 0
	switch {
	case err != nil:
		return nil, err
	case !valid && accepted:
		return both, nil // applying the invalid file shows the errors, and changes nothing
	case !valid:
		return change, nil
	}

	accepted, err = ap.askForWatchdog(ctx, accepted)
	if err != nil {
		return nil, err
	}
	ap.args = append(slices.Clone(ap.args), "--watchdog")
	switch {
	case !accepted:
		return nil, cli.Errorf(api.CodeBadConfig, "nothing was changed; to enable the watchdog too: %s",
			ap.commandLine())
	case ap.dryRun || ap.from != "" || ap.to != "":
		return both, nil // the digests describe a single step
	}
	if questions, err := ap.questions(ctx, "", preview.result); err != nil || len(questions) > 0 {
		return both, err // nothing may change before the operator has answered the questions
	}
	// The watchdog comes first, or the group would start on whichever node has armed its watchdog first.
	return change, ap.enableWatchdog(ctx, change)
}

// askForWatchdog makes the offer unless it is accepted already. Without a terminal the answer is no.
func (ap *applier) askForWatchdog(ctx context.Context, accepted bool) (bool, error) {
	if accepted {
		return true, nil
	}
	fmt.Fprintln(ap.env.Err, watchdogOffer)
	if !ap.env.Interactive || ap.dryRun {
		return false, nil
	}
	return ap.askYesNo(ctx, "Enable the watchdog?")
}

// enableWatchdog adds [watchdog] to the configuration, and waits until the watchdog is armed. next is the change that
// will follow.
func (ap *applier) enableWatchdog(ctx context.Context, next editFunc) error {
	step := *ap
	step.interim = true
	step.wait.Wait = true
	result, err := step.edit(ctx, requireWatchdog(next))
	if err != nil {
		return err
	}
	if result.Code != api.CodeOK {
		return cli.Errorf(result.Code, "enable the watchdog: %s", result.Text)
	}
	return ap.awaitArmed(ctx)
}

// awaitArmed waits until every running node but the witness has armed its watchdog.
func (ap *applier) awaitArmed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, armTimeout)
	defer cancel()
	var unarmed []string
	err := ap.client.Await(ctx, func(report control.Report) bool {
		unarmed = unarmedNodes(report.Nodes)
		if len(unarmed) == 0 {
			ap.progress("the watchdog is armed on %s", phrase.And(cli.ArmedWatchdogs(report.Nodes)))
		}
		return len(unarmed) == 0
	})
	if len(unarmed) == 0 {
		return err
	}
	return cli.Errorf(api.CodeTimeout, "the watchdog is enabled but not armed on %s, so groups with storage do not start there; "+
		"run haven doctor there", phrase.And(unarmed))
}

func unarmedNodes(nodes []api.NodeStatus) (names []string) {
	for _, n := range nodes {
		if !n.Witness && n.IsPresent() && n.Watchdog == 0 {
			names = append(names, n.Name)
		}
	}
	return names
}
