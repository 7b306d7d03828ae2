package database

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/database"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

func databasePrepareCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	var confirm cli.ConfirmFlags
	cmd := &cobra.Command{
		Use:               "prepare [GROUP]",
		Short:             "Configure this node's database server for failover",
		Example:           "  haven database prepare",
		Long:              prepareHelp,
		Args:              cli.RangeArgs(0, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			db, err := localDatabase(cmd.Context(), env, client, args)
			if err != nil {
				return err
			}

			if w.DryRun {
				return previewPrepare(cmd.Context(), env, client, db)
			}
			if err := confirmPrepare(cmd.Context(), env, &confirm, db); err != nil {
				return err
			}
			p, err := prepareServer(cmd.Context(), env, db)
			if err == nil && p.Restart {
				_, err = restartServer(cmd.Context(), env, client, db, p.Unit)
			}
			if err != nil {
				return err
			}
			if len(p.Manual) > 0 {
				return cli.ExitCode(api.CodeError)
			}
			env.Printf("%s is prepared\n", p.Unit)
			return nil
		},
	}
	cmd.Flags().BoolVarP(&w.DryRun, "dry-run", "n", false, "show the settings and whether the server would restart, and change nothing")
	return confirm.AddTo(cmd)
}

// confirmPrepare asks before a restart that loses rows, or stops other groups.
func confirmPrepare(ctx context.Context, env *cli.Env, confirm *cli.ConfirmFlags, db localServer) error {
	limited, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	p, err := db.agent.PreviewPrepare(limited, db.cluster, db.group)
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}
	if loss := lossOfRestart(limited, db, p); loss != "" {
		const advice = "To keep the rows, convert those tables first; haven database shows how."
		if err := env.Confirm(ctx, confirm, "yes", "This restarts "+p.Unit+loss+".\n"+advice); err != nil {
			return err
		}
	}
	if !p.Restart {
		return nil
	}
	return confirmRestart(ctx, env, confirm, db)
}

// lossOfRestart returns a clause that names the tables which the restart of a primary empties, or "".
func lossOfRestart(ctx context.Context, db localServer, p database.PrepareResult) string {
	if !p.Restart || !db.isActive {
		return ""
	}
	resource, _ := db.group.Database()
	tables, _ := db.agent.EmptiedByRestart(ctx, resource)
	if len(tables) == 0 {
		return ""
	}
	return ", which empties " + process.Printable(database.NameTables(tables))
}

const (
	prepareTimeout = time.Minute      // for changing a server's settings
	restartTimeout = 10 * time.Minute // for restarting a server
)

// prepareServer writes the settings, and prints what it has changed and what the operator still has to fix.
func prepareServer(ctx context.Context, env *cli.Env, db localServer) (database.PrepareResult, error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	p, err := db.agent.Prepare(ctx, db.cluster, db.group)
	file := ""
	for _, s := range p.Written {
		if s.File != file {
			file = s.File
			env.Printf("written to %s:\n", file)
		}
		env.Printf("    %s\n", strings.ReplaceAll(strings.TrimSpace(s.Line), "\n", "\n    "))
	}
	if err != nil {
		return p, cli.Errorf(api.CodeError, "%v", err)
	}
	if p.Disabled {
		env.Printf("%s no longer starts at boot: Haven starts it\n", p.Unit)
	}
	for _, s := range p.Manual {
		env.Printf("fix manually: %s\n", s)
	}
	return p, nil
}

// previewPrepare prints what prepare would change, and which groups the restart of a primary would stop.
func previewPrepare(ctx context.Context, env *cli.Env, client *control.Client, db localServer) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	p, err := db.agent.PreviewPrepare(ctx, db.cluster, db.group)
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}
	isPrepared := len(p.Written) == 0 && len(p.Manual) == 0 && !p.Disabled
	if isPrepared && !env.JSON {
		env.Printf("%s is already prepared\n", p.Unit)
		return nil
	}
	for _, s := range p.Written {
		env.Printf("would fix: %s\n", s)
	}
	if p.Disabled {
		env.Printf("would disable the start of %s at boot\n", p.Unit)
	}
	for _, s := range p.Manual {
		env.Printf("fix manually: %s\n", s)
	}
	if p.Restart {
		env.Printf("would restart %s%s\n", p.Unit, lossOfRestart(ctx, db, p))
	}

	var changes []api.Transition
	if p.Restart && db.isActive {
		report, err := client.Status(ctx)
		if err != nil {
			return err
		}
		if slices.Contains(cli.GroupsOn(report.Status, report.Node), db.group.Name) {
			changes, err = cli.Predict(ctx, client, api.Request{Verb: api.RequestRestart, Group: db.group.Name})
			if err != nil {
				return err
			}
		}
	}
	env.PrintPrediction(changes)
	return nil
}

// restartServer restarts the server. If the cluster manages the server, the restart goes through the cluster, which
// would otherwise count the restart as a failure. inBackground means that the daemon has only begun to restart a
// replica.
func restartServer(ctx context.Context, env *cli.Env, client *control.Client, db localServer, unit string) (inBackground bool, err error) {
	invalid, err := db.agent.Validate(ctx, db.cluster, db.group)
	if err != nil { // a server that does not respond is the one that needs a restart most
		env.PrintStep("warning: cannot check the configuration files: " + err.Error())
	}
	if len(invalid) > 0 {
		return false, errInvalidConfiguration(invalid[0])
	}

	env.Printf("restarting %s\n", unit)
	answer := control.DatabaseAnswer{Unmanaged: true}
	if db.isActive {
		answer, err = client.Database(ctx, db.group.Name, control.DatabaseRestart)
		if err != nil {
			return false, err
		}
	}

	switch {
	case answer.Primary:
		report, err := client.Status(ctx)
		if err != nil {
			return false, err
		}
		restart := api.Request{Verb: api.RequestRestart, Group: db.group.Name}
		return false, env.SendRequests(ctx, client, &cli.WaitFlags{Wait: true, Timeout: restartTimeout}, report.Status, restart)
	case answer.Unmanaged:
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		if err := db.agent.RestartUnit(ctx, unit); err != nil {
			return false, cli.Errorf(api.CodeError, "%v", err)
		}
		return false, nil
	}
	return true, nil
}

// errInvalidConfiguration refuses to stop a server that could not start again.
func errInvalidConfiguration(f problem.Problem) error {
	return cli.Errorf(api.CodeError, "refusing to restart: %s\n  fix: %s", process.Printable(diag.Join(f.Cause, f.Output)), f.Fix)
}
