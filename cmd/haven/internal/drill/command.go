package drill

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/phrase"
)

type drillFlags struct {
	options
	cli.ConfirmFlags
	dryRun bool
}

// Command returns the command "haven drill".
func Command(env *cli.Env) *cobra.Command {
	d := &drillFlags{}
	cmd := d.AddTo(&cobra.Command{
		Use:               "drill GROUP",
		Short:             "Test a group's failover, measure the downtime, and fail back",
		Long:              drillHelp,
		Example:           "  haven drill web --at 10.0.0.100:80\n  haven drill db --how power --command 'mysqladmin -h 10.0.0.101 ping'",
		Args:              cli.RangeArgs(1, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE: func(cmd *cobra.Command, words []string) error {
			return runDrill(cmd.Context(), env, env.Dial(), d, words[0])
		},
	})
	cmd.Flags().StringVar(&d.How, "how", byMove, "the `kind` of drill: move or power")
	cmd.Flags().StringVar(&d.Address, "at", "", "the `ADDRESS[:PORT]` to probe (default: the group's virtual IP)")
	cmd.Flags().StringVar(&d.Command, "command", "",
		"probe with this shell `command` instead; it must exit with 0 within a second")
	cmd.Flags().DurationVar(&d.Stay, "stay", 30*time.Second, "how long the group stays on the other node before it fails back")
	cmd.Flags().DurationVar(&d.Timeout, "timeout", 10*time.Minute, "give up the whole drill after this time, and exit with 124")
	cmd.Flags().BoolVarP(&d.dryRun, "dry-run", "n", false, "show the plan, and change nothing")
	return cmd
}

func runDrill(ctx context.Context, env *cli.Env, client *control.Client, f *drillFlags, word string) error {
	if err := f.validate(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}

	g, resource, err := cli.FindGroup(report.Status, word)
	if err != nil {
		return err
	}
	if resource != "" {
		return cli.Usagef("a drill applies to a whole group: haven drill %s", phrase.Shell(g.Name))
	}

	d, err := prepare(ctx, client, report, g, f.options)
	if err != nil {
		return err
	}
	printPlan(env, d, f.dryRun)
	if f.dryRun {
		return nil
	}
	if err := confirmDrill(ctx, env, f, d); err != nil {
		return err
	}

	result, err := d.execute(ctx, func(s Stage) { printStage(env, s) })
	if err != nil {
		return err
	}
	printOutages(env, d, result)
	if result.ExceedsLimit() {
		return cli.ExitCode(api.CodeError)
	}
	return nil
}

// confirmDrill asks before a power cut, and before a move that would stop other groups.
func confirmDrill(ctx context.Context, env *cli.Env, f *drillFlags, d *drill) error {
	if f.Confirmed() {
		return nil
	}
	g, s := d.group, d.report.Status
	if f.How != byPower {
		named := bystander.Named{Groups: []string{g.Name}}
		return env.ConfirmEffects(ctx, &cli.WaitFlags{}, cli.ForceFlags{}, s, named, api.Request{Verb: api.RequestMove, Group: g.Name})
	}
	text := fmt.Sprintf("This is a real failure: %s will be powered off, and it runs %s.",
		g.Owner, strings.Join(cli.GroupsOn(s, g.Owner), ", "))
	changes, err := cli.Predict(ctx, d.client, api.Request{Verb: api.RequestFence, Node: g.Owner})
	if err != nil {
		return err
	}
	return env.Confirm(ctx, &f.ConfirmFlags, g.Name, cli.EvacuationWarning(s, g.Owner, changes)+text)
}

func printPlan(env *cli.Env, d *drill, dryRun bool) {
	p := d.initialResult()
	if env.JSON {
		if dryRun {
			env.PrintJSON(p)
		}
		return
	}
	_, limit := d.outageLimit()
	env.Printf("%s\nlimit: %s\nprobe: %s, from %s\n", d.plan(), limit, p.Target, p.From)
	if p.Note != "" {
		env.Printf("note: %s\n", p.Note)
	}
	if dryRun {
		env.Printf("dry run: nothing was changed\n")
	}
}

func printStage(env *cli.Env, s Stage) {
	env.PrintText("  +%-6s %s\n", fmt.Sprintf("%.1fs", s.After.Seconds()), s.Text)
}

func printOutages(env *cli.Env, d *drill, r Result) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	env.Printf("failover: %s\n", r.Failover)
	if r.Failback != nil {
		env.Printf("failback: %s\n", *r.Failback)
	}
	if r.ExceedsLimit() {
		_, limit := d.outageLimit()
		fmt.Fprintf(env.Err, "haven: the downtime of %s exceeded the limit (%s)\n", r.Group, limit)
	}
}
