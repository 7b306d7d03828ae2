// Package status implements the commands that show the cluster's current state: haven status (also as a Nagios
// plugin), check, link and what-if.
package status

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// Command returns the command "haven status".
func Command(env *cli.Env) *cobra.Command {
	var watch, why, simple bool
	var timeout string
	cmd := &cobra.Command{
		Use:   "status [GROUP…]",
		Short: "Show cluster health, nodes and groups",
		Example: `  haven status
  haven status web        # one group, and why it runs where it does
  haven status --watch    # like crm_mon`,
		Long:              statusHelp,
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: func(cmd *cobra.Command, words []string) error {
			if simple && (watch || why) {
				return cli.Usagef("-s cannot be combined with --watch or --why")
			}
			if !simple && cmd.Flags().Changed("timeout") {
				return cli.Usagef("--timeout requires -s")
			}

			client := env.Dial()
			if simple {
				return runPlugin(cmd.Context(), env, client, words, timeout)
			}
			if watch {
				return watchStatus(cmd.Context(), env, client, why, words)
			}

			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			report, err = cli.FilterGroups(report, words)
			if err != nil {
				return err
			}
			env.PrintResult(report, "%s", renderStatus(env, report, why, len(words) > 0))
			return nil
		},
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "refresh on every change, until interrupted")
	cmd.Flags().BoolVar(&why, "why", false, "explain why each group runs where it does")
	cmd.Flags().BoolVarP(&simple, "simple-status", "s", false, "print one line for a monitoring system, and exit with 0 to 3")
	cmd.Flags().StringVarP(&timeout, "timeout", "t", "10", "with -s, how many `seconds` to wait for the daemon")
	return cmd
}

func renderStatus(env *cli.Env, r control.Report, why, groups bool) string {
	page := statusText{env: env, why: why || groups, groupsOnly: groups}
	if r.Public {
		return page.render(r) + "\nRead-only access: the configuration and the output of agents and scripts are hidden.\n"
	}
	return page.render(r)
}

func watchStatus(ctx context.Context, env *cli.Env, client *control.Client, why bool, words []string) error {
	for report, err := range client.Watch(ctx) {
		if err != nil {
			if ctx.Err() != nil && errors.Is(ctx.Err(), context.Canceled) {
				return nil // an interrupt is the normal way to end
			}
			return err
		}
		report, err = cli.FilterGroups(report, words)
		if err != nil {
			return err
		}
		switch {
		case env.JSON:
			env.PrintJSON(report)
		case env.Terminal:
			env.Printf("\x1b[H\x1b[2J%s", fitToTerminal(env, renderStatus(env, report, why, len(words) > 0)))
		default:
			env.Printf("%s\n", renderStatus(env, report, why, len(words) > 0))
		}
	}
	return nil
}

// fitToTerminal truncates text to the terminal's height, so that the verdict at the top stays visible.
func fitToTerminal(env *cli.Env, text string) string {
	rows, columns := env.TerminalSize()
	if rows < 2 || columns < 1 {
		return text
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	room := rows - 1 // the last row is for the cursor
	for i, line := range lines {
		room -= max(1, (cli.Width(line)+columns-1)/columns)
		if room < 0 || room == 0 && i < len(lines)-1 {
			return strings.Join(lines[:i], "\n") + fmt.Sprintf("\n… %s: haven status\n",
				phrase.Count(len(lines)-i, "more line"))
		}
	}
	return text
}
