package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/cmd/haven/internal/convert"
	"haven/cmd/haven/internal/drill"
	"haven/cmd/haven/internal/monitoring"
	"haven/cmd/haven/internal/resource"
	"haven/cmd/haven/internal/setup"
	"haven/cmd/haven/root"
	"haven/control/health"
	"haven/test/repository/pinned"
)

// What the commands print beside the answers of the API, which package control pins. The exit codes are there too.
func TestPinnedJSON(t *testing.T) {
	pinned.JSON(t, map[string]any{"database": health.Database{}, "link": health.Link{}, "metrics": monitoring.Sample{}, "drill": drill.Result{},
		"join": setup.JoinResult{}, "leave": setup.LeaveResult{}, "verify": configure.VerifyResult{},
		"diff": configure.DiffResult{}, "convert": convert.Conversion{}, "locate": resource.Location{}})
}

func TestPinnedCommands(t *testing.T) {
	var today []string
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		today = append(today, path)
		for _, alias := range cmd.Aliases {
			today = append(today, strings.TrimSuffix(path, cmd.Name())+alias)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			value := ""
			if f.NoOptDefVal == "" {
				value = " VALUE"
			}
			today = append(today, path+" --"+f.Name+value)
			if f.Shorthand != "" {
				today = append(today, path+" -"+f.Shorthand+" is --"+f.Name)
			}
		})
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(root.Command(&cli.Env{}))
	pinned.Lines(t, "commands.txt", today)
}
