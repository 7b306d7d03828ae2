// Package database implements haven database: status, prepare, copy and restart.
package database

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/agents/database"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/config"
	"haven/control"
	"haven/resources"
)

// Command returns the command "haven database".
func Command(env *cli.Env) *cobra.Command {
	cmd := env.ParentCommand(&cobra.Command{
		Use:   "database",
		Short: "Show and set up replicated databases",
		Long:  databaseHelp,
	}, databaseStatusCommand(env), databasePrepareCommand(env), databaseCopyCommand(env), databaseRestartCommand(env))
	// Without a verb the command shows the status.
	cmd.Args = cli.RangeArgs(0, 1, "which group?")
	cmd.RunE = func(cmd *cobra.Command, words []string) error { return databaseStatus(env, cmd, words) }
	cmd.FParseErrWhitelist.UnknownFlags = false
	return cmd
}

// localServer is this node's server of one database.
type localServer struct {
	agent    *database.Agent
	cluster  *config.Cluster
	group    *config.Group
	isActive bool
}

// localDatabase finds the group in the active configuration, or else in this node's file.
func localDatabase(ctx context.Context, env *cli.Env, client *control.Client, args []string) (db localServer, err error) {
	if os.Geteuid() != 0 {
		return db, cli.Errorf(api.CodeNoPermission, "only root can change a database server")
	}
	var node string
	if configuration, err := client.Configuration(ctx); err == nil {
		report, err := client.Status(ctx)
		if err != nil {
			return db, err
		}
		db.cluster = &configuration.Active
		node = report.Status.Node
		db.isActive = len(databaseGroups(db.cluster, node, args)) > 0
	}
	if !db.isActive {
		r, err := (&configure.Source{File: env.Instance.Config(), Node: node}).Read()
		if err != nil {
			return db, cli.Errorf(api.CodeError, "the active configuration has no such database, and %s cannot be used: %v",
				env.Instance.Config(), err)
		}
		db.cluster = &r.Loaded.Cluster
		node = r.Node
	}

	switch groups := databaseGroups(db.cluster, node, args); len(groups) {
	case 0:
		return db, control.NotFound(`this node has no database group %s; add one first: `+
			`haven configure group db "%s primary::UNIT ADDRESS/BITS"`,
			strings.Join(append(args, "yet"), " "), db.cluster.Nodes[0].Name)
	case 1:
		db.group = groups[0]
	default:
		return db, cli.Usagef("which group? This node has several databases, such as %s and %s",
			groups[0].Name, groups[1].Name)
	}
	db.agent = standard.NewSet(standard.Options{
		Dir: filepath.Dir(env.Socket), Node: node, Programs: resources.Programs{Purpose: "database"},
	}).Databases
	return db, nil
}

// databaseGroups returns a node's groups with a database; with names, only the named groups.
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
