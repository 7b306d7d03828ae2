package monitoring

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// maxReason is the longest reason of an acknowledgement, in bytes.
const maxReason = 200

// ProblemCommand returns the command "haven problem".
func ProblemCommand(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "problem",
		Short: "List and acknowledge the current problems",
		Long:  problemHelp,
	}, listCommand(env), ackCommand(env), unackCommand(env))
}

func listCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the current problems with their codes, and the acknowledgements",
		Example: "  haven problem list",
		RunE: env.WithStatus(func(_ *cobra.Command, _ []string, r control.Report) error {
			if env.JSON {
				env.PrintJSON(r.Health)
				return nil
			}
			printProblems(env, r)
			return nil
		}),
	}
}

func printProblems(env *cli.Env, r control.Report) {
	rows := [][]string{{"LEVEL", "CODE AND SUBJECT", "PROBLEM"}}
	for _, p := range r.Health.Problems {
		rows = append(rows, []string{p.Level.String(), p.Key().String(), p.Headline})
	}
	for _, a := range r.Acknowledgements {
		text := cli.DescribeAcknowledgement(env, a)
		if !slices.ContainsFunc(r.Health.Acknowledged, func(x health.Acknowledged) bool { return x.Key() == a.Key }) {
			text += "; no current problem matches this acknowledgement"
		}
		rows = append(rows, []string{"ACK", a.Key.String(), text})
	}
	if len(rows) == 1 {
		env.Printf("no problems\n")
		return
	}
	env.PrintTable(rows...)
}

func ackCommand(env *cli.Env) *cobra.Command {
	var reason string
	var duration time.Duration
	cmd := &cobra.Command{
		Use:     "ack CODE [NAME...] --reason TEXT",
		Aliases: []string{"acknowledge"},
		Short:   "Acknowledge a known problem, so that it no longer causes warnings",
		Example: `  haven problem ack node-offline n2 --for 48h --reason "waiting for a new mainboard"
  haven problem ack failover-suspended n2 --reason "n2 is a cold spare"`,
		Long:              ackHelp,
		Args:              cli.MinArgs(1, "which problem? haven problem list shows the codes"),
		ValidArgsFunction: completeProblem(env, presentKeys),
		RunE: func(cmd *cobra.Command, args []string) error {
			reason = strings.TrimSpace(reason)
			switch {
			case reason == "":
				return cli.Usagef("--reason is required: say why the problem can wait")
			case len(reason) > maxReason, strings.ContainsFunc(reason, unicode.IsControl):
				return cli.Usagef("--reason: expected one line of at most %d characters", maxReason)
			case cmd.Flags().Changed("for") && duration <= 0:
				return cli.Usagef("--for %v: expected a duration above 0, such as 2h", duration)
			}
			return send(cmd.Context(), env, api.RequestAcknowledge, args, func(r control.Report) (all []api.Acknowledgement) {
				for _, p := range r.Health.All() {
					a := api.Acknowledgement{Key: p.Key(), Level: p.Level, Since: p.Since, Reason: reason, GivenOn: r.Node}
					if duration > 0 {
						a.Until = r.Timestamp + duration.Milliseconds()
					}
					all = append(all, a)
				}
				return all
			})
		},
	}
	cmd.Flags().StringVarP(&reason, "reason", "m", "", "a `text` that says why the problem can wait; everybody who can read the status sees it")
	cmd.Flags().DurationVar(&duration, "for", 0,
		"how long the acknowledgement lasts, such as 48h (default: until the problem changes)")
	return cmd
}

func unackCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "unack CODE [NAME...]",
		Short:             "End an acknowledgement, so that the problem causes warnings again",
		Example:           "  haven problem unack node-offline n2",
		Args:              cli.MinArgs(1, "which acknowledgement? haven problem list shows them"),
		ValidArgsFunction: completeProblem(env, acknowledgedKeys),
		RunE: func(cmd *cobra.Command, args []string) error {
			inForce := func(r control.Report) []api.Acknowledgement { return r.Acknowledgements }
			return send(cmd.Context(), env, api.RequestUnacknowledge, args, inForce)
		},
	}
}

// send sends a request for each candidate that matches the arguments, and shows which problems there are afterwards.
func send(ctx context.Context, env *cli.Env, verb api.Verb, args []string, candidates func(control.Report) []api.Acknowledgement) error {
	client := env.Dial()
	r, err := client.Status(ctx)
	if err != nil {
		return err
	}
	req := api.Request{Verb: verb}
	for _, a := range candidates(r) {
		isRepeated := slices.ContainsFunc(req.Acknowledgements, func(b api.Acknowledgement) bool { return b.Key == a.Key })
		if matches(a.Key, args) && !isRepeated {
			req.Acknowledgements = append(req.Acknowledgements, a)
		}
	}
	if len(req.Acknowledgements) == 0 {
		return cli.Errorf(api.CodeNoSuch, "no problem or acknowledgement matches %q on %s: see haven problem list", strings.Join(args, " "), r.Node)
	}

	result, err := client.Request(ctx, req)
	switch {
	case err != nil:
		return err
	case env.JSON || result.Code != api.CodeOK:
		env.PrintRequestResult(req, result)
	default:
		r, err = client.Status(ctx)
		if err != nil {
			return err
		}
		printProblems(env, r)
	}
	if result.Code != api.CodeOK {
		return cli.ExitCode(result.Code)
	}
	return nil
}

// matches reports whether a key has the code in the first argument, and all the names in the others.
func matches(k problem.Key, args []string) bool {
	names := append(k.Names(), k.Group+"/"+k.Resource) // as the status spells a resource
	isMissing := func(name string) bool { return !slices.Contains(names, name) }
	return string(k.Code) == args[0] && !slices.ContainsFunc(args[1:], isMissing)
}

func presentKeys(r control.Report) (keys []problem.Key) {
	for _, p := range r.Health.Problems {
		keys = append(keys, p.Key())
	}
	return keys
}

func acknowledgedKeys(r control.Report) (keys []problem.Key) {
	for _, a := range r.Acknowledgements {
		keys = append(keys, a.Key)
	}
	return keys
}

// completeProblem offers the codes of the keys, and then the names of the keys that match so far.
func completeProblem(env *cli.Env, keys func(control.Report) []problem.Key) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		var words []string
		for _, k := range keys(env.CompletionStatus(cmd)) {
			if len(args) == 0 {
				words = append(words, string(k.Code))
			} else if matches(k, args) {
				words = append(words, k.Names()...)
			}
		}
		slices.Sort(words)
		return cli.Completions(slices.Compact(words), args, word)
	}
}
