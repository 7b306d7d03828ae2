// Package ipvs implements haven ipvs: status, drain, disable and enable.
package ipvs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// Command returns the command "haven ipvs".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "ipvs",
		Short: "Show virtual services; drain, disable and enable real servers",
		Long:  ipvsHelp,
	},
		ipvsStatusCommand(env),
		serverRequestCommand(env, api.RequestDrain, "drain SERVER…",
			"Send no new connections to a real server; existing ones continue"),
		serverRequestCommand(env, api.RequestDisable, "disable SERVER…", "Remove a real server from the IPVS table immediately"),
		serverRequestCommand(env, api.RequestEnable, "enable SERVER…", "Undo drain or disable"),
	)
}

func ipvsStatusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "status [DIRECTOR]",
		Short:             "Show virtual services, real servers and their health on this node",
		Example:           "  haven ipvs status",
		Long:              statusHelp,
		Args:              cli.RangeArgs(0, 1, "which director?"),
		ValidArgsFunction: completeDirectors(env),
		RunE: func(cmd *cobra.Command, names []string) error {
			client := env.Dial()
			r, err := client.Directors(cmd.Context())
			if err != nil {
				return err
			}
			if len(names) > 0 {
				all := r.Directors
				r.Directors = slices.DeleteFunc(slices.Clone(all), func(d status.Director) bool {
					return d.Name != names[0]
				})
				if len(r.Directors) == 0 {
					return unknownDirectorError(r.Node, all, names[0])
				}
			}
			if env.JSON {
				env.PrintJSON(r)
				return nil
			}

			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			for i := range r.Directors {
				if i > 0 {
					env.Printf("\n")
				}
				printDirector(env, &r.Directors[i], report.Status)
			}
			if len(r.Directors) == 0 {
				env.Printf("%s has no directors: the configuration names no ipvs or ldirectord resource that may run here\n",
					r.Node)
			}
			return nil
		},
	}
}

func unknownDirectorError(node string, all []status.Director, name string) error {
	var names []string
	for _, d := range all {
		names = append(names, d.Name)
	}
	if len(names) == 0 {
		return cli.Errorf(api.CodeNoSuch, "there is no director %s: %s has none", name, node)
	}
	return cli.Errorf(api.CodeNoSuch, "there is no director %s: choose from %s", name, strings.Join(names, ", "))
}

func printDirector(env *cli.Env, d *status.Director, s api.Status) {
	head := fmt.Sprintf("director %s: ", d.Name)
	switch d.Role {
	case status.RoleActive:
		head += "active on " + s.Node
	case status.RoleEverywhere:
		head += fmt.Sprintf("on every node, including %s", s.Node)
	default:
		head += "standby on " + s.Node
		if g, ok := s.FindGroup(d.Group); ok {
			if g.Owner != "" {
				head += ", active on " + g.Owner
			} else {
				head += ", not active on any node"
			}
		}
	}
	if d.Group != "" {
		head += fmt.Sprintf(" (%s/%s)", d.Group, d.Resource)
	}
	env.Printf("%s\n", head)
	for _, v := range d.Services {
		printService(env, d, v)
	}
	if y := d.Sync; y != nil {
		text := y.State
		if y.Interface != "" {
			text += " on " + y.Interface
		}
		env.Printf("  connection synchronization: %s, id %d\n", text, y.ID)
		if y.Error != "" {
			env.Printf("  ! %s\n", y.Error)
		}
	}
	if d.Repaired > 0 {
		env.Printf("  the table was changed outside Haven, and restored at %s: %s\n", env.FormatTime(d.Repaired), d.Drift)
	}
	if d.Error != "" {
		env.Printf("  ! %s\n", diag.Join(d.Error, d.Output))
	}
}

func printService(env *cli.Env, d *status.Director, v status.Service) {
	words := []string{v.Scheduler}
	if len(v.Flags) > 0 {
		words[0] += " (" + strings.Join(v.Flags, ", ") + ")"
	}
	if v.Persistence > 0 {
		words = append(words, "persistent for "+phrase.Duration(time.Duration(v.Persistence)*time.Second))
	}
	if v.OnePacket {
		words = append(words, "one-packet scheduling")
	}
	words = append(words, fmt.Sprintf("weight %d, quorum %d", v.Weight, v.Quorum))
	if v.QuorumLost {
		words[len(words)-1] += " LOST"
	}
	env.Printf("  %s  %s\n", v.Virtual, strings.Join(words, ", "))
	if t := v.Traffic; t != nil {
		env.Printf("    %d connections so far, %s/s; %s/s in, %s/s out\n",
			t.Connections, formatRate(t.PerSecond), formatBytes(t.BytesInPS), formatBytes(t.BytesOutPS))
	}

	rows := [][]string{{"    SERVER", "STATE", "SINCE", "WEIGHT", "FORWARD", "ACTIVE", "INACTIVE", "CONN/S", ""}}
	for _, r := range v.Servers {
		state := string(r.State)
		if r.State == status.ServerDown {
			state = "DOWN"
		}
		since := "-"
		if r.Since > 0 {
			since = env.FormatTime(r.Since)
		}
		active := "-"
		inactive := "-"
		rate := "-"
		if r.InTable {
			active = fmt.Sprint(r.Active)
			inactive = fmt.Sprint(r.Inactive)
		}
		if r.Traffic != nil {
			rate = formatRate(r.Traffic.PerSecond)
		}
		rows = append(rows,
			[]string{"    " + r.Name(), state, since, formatWeight(d.Role, r), string(r.Forward), active, inactive,
				rate, serverNotes(env, r)})
	}
	env.PrintTable(rows...)
	if v.Fallback != "" {
		text := "not in use"
		if v.FallbackInUse {
			text = "IN USE"
		}
		env.Printf("    fallback %s: %s\n", v.Fallback, text)
	}
}

// formatWeight formats a server's current weight, with the configured weight if the two differ.
func formatWeight(role status.Role, r status.Server) string {
	switch {
	case !role.InTable():
		return fmt.Sprint(r.Configured)
	case !r.InTable:
		return fmt.Sprintf("out (%d)", r.Configured)
	case r.Weight != r.Configured:
		return fmt.Sprintf("%d of %d", r.Weight, r.Configured)
	}
	return fmt.Sprint(r.Weight)
}

// serverNotes explains why a server gets no traffic, or less than configured.
func serverNotes(env *cli.Env, r status.Server) string {
	var notes []string
	if r.Override != "" {
		text := health.PastParticiple(api.Verb(r.Override))
		if r.OverrideBy != "" {
			text += fmt.Sprintf(" by %s at %s", r.OverrideBy, env.FormatTime(r.OverrideAt))
		}
		notes = append(notes, text)
	}
	if r.Reason != "" {
		notes = append(notes, diag.Join(r.Reason, r.Output))
	}
	return strings.Join(notes, "; ")
}

// formatRate formats a rate, with one decimal below 10.
func formatRate(f float64) string {
	if f < 10 {
		return fmt.Sprintf("%.1f", f)
	}
	return fmt.Sprintf("%.0f", f)
}

func formatBytes(f float64) string {
	for _, unit := range []string{"B", "KiB", "MiB"} {
		if f < 1024 {
			return formatRate(f) + " " + unit
		}
		f /= 1024
	}
	return formatRate(f) + " GiB"
}

func completeDirectors(env *cli.Env) cobra.CompletionFunc {
	return cli.CompleteOne(func(cmd *cobra.Command) []string {
		var names []string
		for _, d := range liveDirectors(env, cmd) {
			names = append(names, d.Name)
		}
		return names
	})
}

// completeServers offers the servers of all directors, or of the one that is named.
func completeServers(env *cli.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		only := ""
		if f := cmd.Flags().Lookup("director"); f != nil {
			only = f.Value.String()
		}
		var names []string
		for _, d := range liveDirectors(env, cmd) {
			for _, v := range d.Services {
				for _, r := range v.Servers {
					if name := r.Name(); cmp.Or(only, d.Name) == d.Name && !slices.Contains(names, name) {
						names = append(names, name)
					}
				}
			}
		}
		return cli.Completions(names, args, word)
	}
}
