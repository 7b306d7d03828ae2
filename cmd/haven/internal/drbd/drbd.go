// Package drbd implements haven drbd: status, create, resync, grow, delete, and the commands that DRBD calls as handlers.
package drbd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cmd/haven/fencepeer"
	"haven/cmd/haven/internal/cli"
	"haven/problem"
	"haven/resources"
)

// statusTimeout is the timeout of a DRBD status query.
const statusTimeout = 10 * time.Second

// Command returns the command "haven drbd".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "drbd",
		Short: "Create, resync, grow, delete and inspect DRBD volumes",
		Long:  drbdHelp,
	}, drbdStatusCommand(env), createCommand(env), resyncCommand(env), growCommand(env), deleteCommand(env),
		cli.Unlisted(fencePeerCommand(env)), cli.Unlisted(unfencePeerCommand(env)))
}

func kernel(env *cli.Env) *drbd.Kernel {
	if env.Host.DRBD != nil {
		return env.Host.DRBD
	}
	return &drbd.Kernel{Runner: resources.Programs{Purpose: "drbd"}}
}

func drbdStatusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "status [RESOURCE]",
		Short:             "Show this node's DRBD roles, disks, connections and resync progress",
		Example:           "  haven drbd status",
		Long:              statusHelp,
		Args:              cli.RangeArgs(0, 1, "which resource?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), statusTimeout)
			defer cancel()
			k := kernel(env)
			all, err := k.Status(ctx, names...)
			if err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}

			faulty := false
			if env.JSON {
				env.PrintJSON(all)
			}
			for i := range all {
				problems := k.Problems(&all[i])
				faulty = faulty || len(problems) > 0
				if !env.JSON {
					printDRBD(env, &all[i], problems)
				}
			}
			if len(all) == 0 && !env.JSON {
				env.Printf("drbd.conf has no resource for this node\n")
			}
			if faulty {
				return cli.ExitCode(api.CodeError)
			}
			return nil
		},
	}
}

func printDRBD(env *cli.Env, s *drbd.Status, problems []problem.Problem) {
	head := s.Resource + ": "
	switch {
	case s.Version == "":
		head += "down: DRBD's kernel module is not loaded"
	case !s.Configured:
		head += "down (DRBD " + s.Version + ")"
	default:
		head += s.Role + " (DRBD " + s.Version + ")"
	}
	env.Printf("%s\n", head)
	var rows [][]string
	for _, d := range s.Volumes {
		rows = append(rows, []string{"  this node", fmt.Sprintf("/dev/drbd%d", d.Minor), d.State})
	}

	for _, p := range s.Peers {
		name := p.Name
		if name == "" {
			name = "the peer"
		}
		for _, v := range p.Volumes {
			text := []string{v.Disk}
			if v.Sync != nil {
				text = append(text, fmt.Sprintf("%s %s", v.Replication, v.Sync))
			} else if v.Replication != drbd.Established && v.Replication != "Off" {
				text = append(text, v.Replication)
			}
			rows = append(rows, []string{"  " + name, p.Connection + ", " + p.Role, strings.Join(text, ", ")})
		}
	}
	env.PrintTable(rows...)
	for _, p := range problems {
		p.Headline = s.Resource + ": " + p.Headline
		env.Printf("%s", env.FormatProblem(p))
	}
}

func fencePeerCommand(env *cli.Env) *cobra.Command {
	limit := fencepeer.DefaultTimeout
	supplied := false
	cmd := &cobra.Command{
		Use:     "fence-peer",
		Short:   "Run as DRBD's fence-peer handler",
		Example: `  in drbd.conf: handlers { fence-peer "` + executablePath() + ` drbd fence-peer"; }`,
		Long:    fencePeerHelp,
		RunE: func(cmd *cobra.Command, _ []string) error {
			call, err := fencepeer.CallFromEnvironment()
			if err != nil {
				return err
			}
			call.Supplied = supplied
			h := fencepeer.Handler{Client: env.Dial(), Kernel: kernel(env), Log: handlerLogger(env)}
			return cli.ExitCode(h.FencePeer(cmd.Context(), call, limit).Code)
		},
	}
	cmd.Flags().DurationVar(&limit, "timeout", fencepeer.DefaultTimeout,
		"how long to wait for an answer; unlimited while a Primary's writes are frozen")
	cmd.Flags().BoolVar(&supplied, "supplied", false, "the call comes from the helper that havend has installed")
	_ = cmd.Flags().MarkHidden("supplied") // the flag exists
	return cmd
}

func unfencePeerCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "unfence-peer",
		Short:   "Run as DRBD's after-resync-target handler",
		Example: `  in drbd.conf: handlers { after-resync-target "` + executablePath() + ` drbd unfence-peer"; }`,
		Long:    unfencePeerHelp,
		RunE: func(*cobra.Command, []string) error {
			call, err := fencepeer.CallFromEnvironment()
			if err != nil {
				return err
			}
			fencepeer.Handler{Log: handlerLogger(env)}.UnfencePeer(call)
			return nil
		},
	}
}

// handlerLogger returns a function that logs to standard error, and to syslog because DRBD hides handlers' output.
func handlerLogger(env *cli.Env) func(text string) {
	return func(text string) {
		fmt.Fprintf(env.Err, "haven drbd: %s\n", text)
		if env.Host.Syslog != nil {
			env.Host.Syslog(text)
		}
	}
}

// executablePath returns the path of this executable.
func executablePath() string {
	path, err := os.Executable()
	if err != nil {
		return "haven"
	}
	return path
}
