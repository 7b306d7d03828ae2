package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/database"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/resources"
)

func databasePrepareCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:     "prepare [GROUP]",
		Short:   "Make this node's database server fit for a failover",
		Example: "  haven database prepare",
		Long: `Writes the settings that haven configure verify names, keeps the server from starting at boot,
and restarts it if a setting needs that. The group may be in force, or only in this node's file so far.
Run it on the node that has the data. On the others haven database copy includes it.

Exit codes: 0 the server is fit, 1 a person must mend a setting.`,
		Args: RangeArgs(0, 1, "which group?"), ValidArgsFunction: env.completeGroups(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			defer client.Close()
			db, err := localDatabase(cmd.Context(), env, client, args)
			if err != nil {
				return err
			}
			p, err := prepareServer(cmd.Context(), env, db)
			if err == nil && p.Restart {
				err = restartServer(cmd.Context(), env, client, db, p.Unit)
			}
			if err != nil {
				return err
			}
			if len(p.Left) > 0 {
				return ExitCode(api.CodeError)
			}
			env.Printf("%s is prepared\n", p.Unit)
			return nil
		},
	}
}

// localServer is this node's server of one database.
type localServer struct {
	agent   *database.Agent
	cluster *config.Cluster
	group   *config.Group
	inForce bool
}

// localDatabase finds the group in the configuration in force, or else in this node's file.
func localDatabase(ctx context.Context, env *Env, client *control.Client, args []string) (db localServer, err error) {
	if os.Geteuid() != 0 {
		return db, Errorf(api.CodeNoPermission, "only root can change a database server")
	}
	var node string
	if configuration, err := client.Configuration(ctx); err == nil {
		report, err := client.Status(ctx)
		if err != nil {
			return db, err
		}
		db.cluster = &configuration.InForce
		node = report.Status.Node
		db.inForce = len(databaseGroups(db.cluster, node, args)) > 0
	}
	if !db.inForce {
		r, err := (&source{file: env.instance.Config(), node: node}).read()
		if err != nil {
			return db, Errorf(api.CodeError, "no such database is in force, and %s cannot be used: %v", env.instance.Config(), err)
		}
		db.cluster = &r.Loaded.Cluster
		node = r.Node
	}
	switch groups := databaseGroups(db.cluster, node, args); len(groups) {
	case 0:
		return db, control.NotFound("this node has no database group %s: first add a line such as db = \"%s primary::UNIT ADDRESS/BITS\" to %s, "+
			"and run haven configure reload", strings.Join(append(args, "yet"), " "), db.cluster.Nodes[0].Name, env.instance.Config())
	case 1:
		db.group = groups[0]
	default:
		return db, Usagef("which group? This node has several databases, such as %s and %s", groups[0].Name, groups[1].Name)
	}
	db.agent = standard.Databases(standard.New(standard.Options{
		Dir: filepath.Dir(env.socket), Node: node, Programs: resources.Programs{Purpose: "database"},
	}))
	return db, nil
}

// databaseGroups returns a node's groups with a database; with names, only those.
func databaseGroups(c *config.Cluster, node string, names []string) (groups []*config.Group) {
	for i := range c.Groups {
		g := &c.Groups[i]
		_, hasDatabase := g.Database()
		selected := len(names) == 0 || slices.Contains(names, g.Name)
		if hasDatabase && selected && slices.Contains(g.Nodes, node) {
			groups = append(groups, g)
		}
	}
	return groups
}

const (
	prepareTimeout = time.Minute      // for changing a server's settings
	restartTimeout = 10 * time.Minute // for restarting it
)

// prepareServer writes the settings, and prints what it has changed and what the operator still has to fix.
func prepareServer(ctx context.Context, env *Env, db localServer) (database.Prepared, error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	p, err := db.agent.Fit(ctx, db.cluster, db.group)
	file := ""
	for _, s := range p.Written {
		if s.File != file {
			file = s.File
			env.Printf("written to %s:\n", file)
		}
		env.Printf("    %s\n", strings.ReplaceAll(strings.TrimSpace(s.Line), "\n", "\n    "))
	}
	if err != nil {
		return p, Errorf(api.CodeError, "%v", err)
	}
	if p.Disabled {
		env.Printf("%s no longer starts at boot: Haven starts it\n", p.Unit)
	}
	for _, s := range p.Left {
		env.Printf("left to you: %s\n", s)
	}
	return p, nil
}

// restartServer restarts the server. If the cluster manages it, the restart goes through the cluster, which
// would otherwise count it as a failure.
func restartServer(ctx context.Context, env *Env, client *control.Client, db localServer, unit string) (err error) {
	env.Printf("restarting %s\n", unit)
	answer := control.DatabaseAnswer{Unmanaged: true}
	if db.inForce {
		answer, err = client.Database(ctx, db.group.Name, control.DatabaseRestart)
		if err != nil {
			return err
		}
	}
	switch {
	case answer.Primary:
		report, err := client.Status(ctx)
		if err != nil {
			return err
		}
		restart := api.Order{Verb: api.OrderRestart, Group: db.group.Name}
		return env.sendOrders(ctx, client, &waitFlags{wait: true, timeout: restartTimeout}, report.Status, restart)
	case answer.Unmanaged:
		ctx, cancel := context.WithTimeout(ctx, restartTimeout)
		defer cancel()
		if err := db.agent.RestartUnit(ctx, unit); err != nil {
			return Errorf(api.CodeError, "%v", err)
		}
	}
	return nil
}

func databaseCopyCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:     "copy [GROUP]",
		Short:   "Make this node's database server a replica, with a new copy of the primary's data",
		Example: "  haven database copy",
		Long: `Prepares this node's server, stops it, moves its data aside, and copies the primary's. Nothing is
deleted. It is refused on the node that has the primary.

The copy goes on if this command or havend ends, and begins again after a reboot. Run the command
again to see its progress.`,
		Args: RangeArgs(0, 1, "which group?"), ValidArgsFunction: env.completeGroups(false),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			client := env.Dial()
			defer client.Close()
			db, err := localDatabase(ctx, env, client, args)
			if err != nil {
				return err
			}
			if !db.inForce {
				return Errorf(api.CodeError, "group %s is not in force, or havend does not run: haven configure apply", db.group.Name)
			}
			answer, err := client.Database(ctx, db.group.Name, control.DatabaseProgress)
			if err == nil && answer.Server.Role != replication.RoleCopying {
				err = beginCopy(ctx, env, client, db)
			}
			if err != nil {
				return err
			}
			return followCopy(ctx, env, client, db.group.Name)
		},
	}
}

// primaryTimeout is how long a copy waits for a primary to copy from, and then for the new replica to follow.
const primaryTimeout = 30 * time.Second

// beginCopy asks the daemon to start a copy. It waits for a running primary first: without one, this node
// may have the last copy of the data.
func beginCopy(ctx context.Context, env *Env, client *control.Client, db localServer) error {
	waiting, cancel := context.WithTimeout(ctx, primaryTimeout)
	defer cancel()
	for {
		report, err := client.Status(ctx)
		if err != nil {
			return err
		}
		primary := runningPrimary(report.Status, db.group.Name)
		if primary == db.agent.Node {
			return Errorf(api.CodeUnsafe, "%s has the primary, whose data the others copy: run this on another node", primary)
		}
		if primary != "" {
			break
		}
		if process.Pause(waiting, copyPollInterval) != nil {
			return Errorf(api.CodeUnsafe, "group %s has no running primary to copy from: haven status %[1]s", db.group.Name)
		}
	}
	if _, err := prepareServer(ctx, env, db); err != nil {
		return err
	}
	_, err := client.Database(ctx, db.group.Name, control.DatabaseCopy)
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

// isReplicaConnected reports whether the primary of a group sees a node's server as its replica.
func isReplicaConnected(ctx context.Context, client *control.Client, group, node string) bool {
	report, _ := client.Status(ctx) // after an error the report is empty, and the caller retries
	return slices.ContainsFunc(report.Status.Groups, func(g api.GroupStatus) bool {
		return g.Name == group && g.Database != nil &&
			slices.ContainsFunc(g.Database.Servers, func(s api.DatabaseServer) bool { return s.Node == node && s.Connected })
	})
}

const copyPollInterval = 250 * time.Millisecond

// followCopy prints the progress of a copy, until the server is a replica.
func followCopy(ctx context.Context, env *Env, client *control.Client, group string) error {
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
			return Errorf(api.CodeError, "the copy has failed: %s", answer.Failure)
		case s.Role == replication.RoleReplica && s.Trouble == "" && isReplicaConnected(ctx, client, group, s.Node):
			for _, path := range s.KeptAside {
				env.Printf("kept aside: %s; remove it when you no longer need it\n", path)
			}
			env.Printf("%s is a replica of %s now\n", s.Node, group)
			return nil
		case s.Role == replication.RoleCopying, s.Role == replication.RoleRewind, s.Role == replication.RoleStarting,
			s.Role == replication.RoleReplica && s.Trouble == "": // Redis gets its data only now
			lastActive = time.Now()
		case s.Remedy != "" || time.Since(lastActive) > primaryTimeout:
			return Errorf(api.CodeError, "the data is copied, but the server is no replica yet: %s", cmp.Or(s.Trouble, "see haven status "+group))
		}
		if s.Progress != "" && s.Progress != shown {
			shown = s.Progress
			env.Printf("%s\n", shown)
		}
	}
	return Errorf(api.CodeError, "interrupted: the copy goes on; haven database copy %s shows it again", group)
}
