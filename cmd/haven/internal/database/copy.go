package database

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

func databaseCopyCommand(env *cli.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:               "copy [GROUP]",
		Short:             "Rebuild this node's database server as a replica of the primary",
		Example:           "  haven database copy",
		Long:              copyHelp,
		Args:              cli.RangeArgs(0, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			client := env.Dial()
			db, err := localDatabase(ctx, env, client, args)
			if err != nil {
				return err
			}
			if !db.isActive {
				return cli.Errorf(api.CodeError,
					"group %s is not in the active configuration, or havend is not running; run haven configure apply", db.group.Name)
			}

			if dryRun {
				env.Printf("unless %s is the primary, its server of %s would stop, and its data would be moved aside, "+
					"and replaced by a copy of the primary's\n%s\n", db.agent.Node, db.group.Name, cli.DryRunText)
				return nil
			}
			answer, err := client.Database(ctx, db.group.Name, control.DatabaseProgress)
			if err == nil && answer.Server.Role != replication.RoleCopying {
				err = beginCopy(ctx, env, client, db)
			}
			if err != nil {
				return err
			}
			if err := followCopy(ctx, env, client, db.group.Name, answer.Server.DivergedBackups); err != nil {
				return err
			}
			return awaitInSync(ctx, env, client, db.group.Name, db.agent.Node)
		},
	}
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false, "show what would happen, and change nothing")
	return cmd
}

// primaryTimeout is how long a copy waits for a primary to copy from, and then for the new replica to follow.
const primaryTimeout = 30 * time.Second

// beginCopy asks the daemon to start a copy. It waits for a running primary first: without one, this node
// may have the last copy of the data.
func beginCopy(ctx context.Context, env *cli.Env, client *control.Client, db localServer) error {
	waiting, cancel := context.WithTimeout(ctx, primaryTimeout)
	defer cancel()
	var primary string
	err := client.Await(waiting, func(report control.Report) bool {
		primary = runningPrimary(report.Status, db.group.Name)
		return primary != ""
	})
	switch {
	case err != nil && waiting.Err() != nil:
		return cli.Errorf(api.CodeUnsafe, "group %s has no running primary to copy from; see haven status %[1]s", phrase.Shell(db.group.Name))
	case err != nil:
		return err
	case primary == db.agent.Node:
		return cli.Errorf(api.CodeUnsafe, "%s is the primary, from which the others copy their data: run this on another node", primary)
	}
	if _, err := prepareServer(ctx, env, db); err != nil {
		return err
	}

	_, err = client.Database(ctx, db.group.Name, control.DatabaseCopy)
	return err
}

// runningPrimary returns the node whose server is the primary of a group, or "".
func runningPrimary(s api.Status, group string) string {
	for _, g := range s.Groups {
		leads := func(x api.DatabaseServer) bool {
			return x.Node == g.Database.Primary && x.Role == replication.RolePrimary
		}
		if g.Name == group && g.Database != nil && slices.ContainsFunc(g.Database.Servers, leads) {
			return g.Database.Primary
		}
	}
	return ""
}

// findServer returns a group and a node's server in that group. Both are empty if the status has no such server.
func findServer(status api.Status, group, node string) (api.GroupStatus, api.DatabaseServer) {
	for _, g := range status.Groups {
		if g.Name != group || g.Database == nil {
			continue
		}
		for _, s := range g.Database.Servers {
			if s.Node == node {
				return g, s
			}
		}
	}
	return api.GroupStatus{}, api.DatabaseServer{}
}

// isReplicaConnected reports whether the primary of a group sees a node's server as its replica.
func isReplicaConnected(ctx context.Context, client *control.Client, group, node string) bool {
	report, _ := client.Status(ctx) // after an error the report is empty, and the caller retries
	_, s := findServer(report.Status, group, node)
	return s.Connected
}

const copyPollInterval = 250 * time.Millisecond

// followCopy prints the progress of a copy, until the server is a replica. earlier is the data that had been moved aside
// before.
func followCopy(ctx context.Context, env *cli.Env, client *control.Client, group string, earlier []string) error {
	var shown string
	lastActive := time.Now()
	for process.Pause(ctx, copyPollInterval) == nil {
		answer, err := client.Database(ctx, group, control.DatabaseProgress)
		s := answer.Server
		switch {
		case err != nil && time.Since(lastActive) < primaryTimeout: // havend may be restarting
			continue
		case err != nil:
			return err
		case answer.Failure != "":
			return cli.Errorf(api.CodeError, "the copy failed: %s", answer.Failure)
		case s.Role == replication.RoleReplica && s.Error == "" && isReplicaConnected(ctx, client, group, s.Node):
			for _, path := range s.DivergedBackups {
				if !slices.Contains(earlier, path) {
					env.Printf("moved aside: %s; remove it when you no longer need it\n", path)
				}
			}
			env.Printf("%s is now a replica of %s\n", s.Node, group)
			return nil
		case s.Role == replication.RoleCopying, s.Role == replication.RoleRewind, s.Role == replication.RoleStarting,
			s.Role == replication.RoleReplica && s.Error == "": // the primary does not list the replica yet
			lastActive = time.Now()
		case s.Fix != "" || time.Since(lastActive) > primaryTimeout:
			return cli.Errorf(api.CodeError, "the data was copied, but the server is not a replica yet: %s",
				cmp.Or(diag.Join(s.Error, s.Output), "see haven status "+phrase.Shell(group)))
		}
		if s.Progress != "" && s.Progress != shown {
			shown = s.Progress
			env.Printf("%s\n", shown)
		}
	}
	return cli.Errorf(api.CodeError, "interrupted: the copy continues in the background; run haven database copy %s to see its progress", phrase.Shell(group))
}

// catchUpTimeout is how long a new replica may fail to reduce its lag. One large transaction can take minutes.
const catchUpTimeout = 10 * time.Minute

// awaitInSync prints how a new replica catches up, until the status has nothing to report about the replica.
func awaitInSync(ctx context.Context, env *cli.Env, client *control.Client, group, node string) error {
	var shown string
	var lag int64
	deadline := time.Now().Add(catchUpTimeout)
	for {
		report, _ := client.Status(ctx) // after an error the report is empty
		g, s := findServer(report.Status, group, node)
		fault := health.ReplicaFault(g, s)
		switch {
		case s.Node == "": // havend may be restarting
		case s.Role == replication.RolePrimary || fault == "" && s.InSync:
			env.Printf("%s is in sync\n", node)
			return nil
		case fault == "":
			env.Printf("%s replicates, but does not count as in sync while it is not allowed to run the group\n", node)
			return nil
		case s.Fix != "":
			return cli.Errorf(api.CodeError, "the data was copied, but replication has stopped: %s", diag.Join(s.Error, s.Output))
		case s.Lag > 0 && fault != shown:
			shown = fault
			env.Printf("catching up: %s\n", fault)
		}

		if s.Connected && s.Lag < lag {
			deadline = time.Now().Add(catchUpTimeout)
		}
		lag = s.Lag
		if time.Now().After(deadline) {
			return cli.Errorf(api.CodeError, "the data was copied, but the replica does not catch up; see haven status %s", phrase.Shell(group))
		}
		if process.Pause(ctx, copyPollInterval) != nil {
			return cli.Errorf(api.CodeError, "interrupted: the data was copied, and the replica continues to catch up; see haven status %s",
				phrase.Shell(group))
		}
	}
}
