package database

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/database"
	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

func databaseRestartCommand(env *cli.Env) *cobra.Command {
	var confirm cli.ConfirmFlags
	return confirm.AddTo(&cobra.Command{
		Use:               "restart [GROUP]",
		Short:             "Restart this node's database server without causing a failover",
		Example:           "  haven database restart",
		Long:              restartHelp,
		Args:              cli.RangeArgs(0, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			db, err := localDatabase(cmd.Context(), env, client, args)
			if err != nil {
				return err
			}
			if err := confirmEmptiedTables(cmd.Context(), env, &confirm, db); err != nil {
				return err
			}
			if err := confirmRestart(cmd.Context(), env, &confirm, db); err != nil {
				return err
			}
			return restartAndWait(cmd.Context(), env, client, db)
		},
	})
}

// confirmEmptiedTables asks if the restart of this node's server would empty tables, unless their problem is
// acknowledged. That also happens in maintenance, because the server restarts as a standby.
func confirmEmptiedTables(ctx context.Context, env *cli.Env, confirm *cli.ConfirmFlags, db localServer) error {
	if confirm.Confirmed() || !db.isActive {
		return nil
	}
	report, err := env.Dial().Status(ctx)
	if err != nil {
		return err
	}
	g, server := findServer(report.Status, db.group.Name, report.Node)
	if g.Database == nil {
		return nil
	}
	findings := server.Findings // the last known ones, in case the server does not respond
	resource, _ := db.group.Database()
	if current, err := db.agent.VolatileFindings(ctx, resource); err == nil {
		reportOf := func(string) replication.Report { return replication.Report{Findings: current} }
		findings = replication.Findings(g.Name, []string{report.Node}, report.Node, reportOf)[report.Node]
	}
	if text := bystander.EmptiedWarning(bystander.Emptied(report.Status, g, findings)); text != "" {
		return env.Confirm(ctx, confirm, "yes", strings.TrimSpace(text))
	}
	return nil
}

// confirmRestart asks if the restart of this node's server would stop other groups, which only the restart of a primary
// can. It does not ask about tables, for which the caller has queried the server itself.
func confirmRestart(ctx context.Context, env *cli.Env, confirm *cli.ConfirmFlags, db localServer) error {
	if confirm.Confirmed() || !db.isActive {
		return nil
	}
	report, err := env.Dial().Status(ctx)
	if err != nil {
		return err
	}
	g, _ := report.FindGroup(db.group.Name)
	if g.Owner != report.Node || g.State != api.GroupRunning || !report.IsManaged(g, g.Owner) {
		return nil
	}
	for i := range report.Groups {
		if report.Groups[i].Name == g.Name {
			report.Groups[i].Database = nil
		}
	}
	named := bystander.Named{Groups: []string{g.Name}}
	return env.ConfirmEffects(ctx, &cli.WaitFlags{}, cli.ForceFlags{}, report.Status, named, api.Request{Verb: api.RequestRestart, Group: g.Name})
}

// restartAndWait restarts the server, and returns when the server has its role again.
func restartAndWait(ctx context.Context, env *cli.Env, client *control.Client, db localServer) error {
	resource, _ := db.group.Database()
	name := resource.DatabaseUnit()
	unit, err := db.agent.Unit(name)
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}
	var old systemd.Processes
	_, err = process.Await(ctx, primaryTimeout, func() (bool, error) { // as just after a move
		old, err = unit.Processes(ctx)
		return !old.Starting, err
	})
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}
	if old.Main == 0 {
		return cli.Errorf(api.CodeError, "%s is stopped or still starting on %s; see haven database %s", name, db.agent.Node, phrase.Shell(db.group.Name))
	}

	inBackground, err := restartServer(ctx, env, client, db, name)
	if err != nil || !inBackground {
		return err
	}
	return awaitRestart(ctx, env, client, db.group.Name, unit, old.Main)
}

// awaitRestart waits until the daemon has replaced the main process old with a server that is a replica again, or, if
// the group has no primary, that is running.
func awaitRestart(ctx context.Context, env *cli.Env, client *control.Client, group string, unit database.Unit, old int) error {
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	lastActive := time.Now()
	for process.Pause(ctx, copyPollInterval) == nil {
		now, err := unit.Processes(ctx)
		if err != nil || now.Main == old { // a shutdown may take minutes
			lastActive = time.Now()
			continue
		}
		answer, err := client.Database(ctx, group, control.DatabaseProgress)
		if err != nil {
			return err
		}
		report, err := client.Status(ctx)
		if err != nil {
			return err
		}

		s := answer.Server
		_, seen := findServer(report.Status, group, s.Node)
		hasPrimary := runningPrimary(report.Status, group) != ""
		switch {
		case s.Role == replication.RoleStopped && s.Error != "":
			return errNotBack(group, s)
		case s.Role == replication.RoleStarting:
			lastActive = time.Now()
		case now.Main == 0: // the report may still be that of the old process
		case s.Role == replication.RoleReplica && seen.Connected && seen.InSync:
			env.Printf("the replica on %s is in sync again\n", s.Node)
			return nil
		case s.Role == replication.RoleDetached && !hasPrimary:
			env.Printf("the server on %s is running again; %s has no primary\n", s.Node, group)
			return nil
		}

		if time.Since(lastActive) <= primaryTimeout {
			continue
		}
		if s.Role != replication.RoleReplica {
			return errNotBack(group, s)
		}
		env.Printf("the replica on %s is running again, but is not in sync yet; see haven database %s\n", s.Node, phrase.Shell(group))
		return nil
	}
	return cli.Errorf(api.CodeError, "the server is still restarting; see haven database %s", phrase.Shell(group))
}

func errNotBack(group string, s api.DatabaseServer) error {
	return cli.Errorf(api.CodeError, "the server on %s is not a replica after its restart: %s",
		s.Node, cmp.Or(diag.Join(s.Error, s.Output), "see haven database "+phrase.Shell(group)))
}
