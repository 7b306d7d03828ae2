package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
)

func TestAllExcludesNames(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
		if cmd.Flags().Lookup("all") == nil {
			return
		}
		args := append(strings.Fields(cmd.CommandPath())[1:], "--all", "n1")
		if text, code := x.Haven(t, args...); code != int(api.CodeUsage) {
			t.Errorf("%q has exit code %d: %s", args, code, text)
		}
	}
	walk(root.Command(&cli.Env{}))
}

func TestCommandsThatStopGroupsHaveDryRun(t *testing.T) {
	tree := root.Command(&cli.Env{})
	for _, line := range []string{
		"resource stop", "resource restart", "resource move", "resource ban", "resource clear", "resource cleanup",
		"node standby", "node online", "node ready", "node fence", "cluster stop", "cluster restart", "leave", "drill",
		"configure apply", "configure group", "configure delete", "configure rollback", "database prepare", "agent test",
	} {
		cmd, _, err := tree.Find(strings.Fields(line))
		if err != nil || cmd.Flags().Lookup("dry-run") == nil {
			t.Errorf("haven %s has no --dry-run (%v)", line, err)
		}
	}
}

// The fixture fails if an agent is run.
func TestDryRunOfAgentTest(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	text, code := x.Haven(t, "agent", "test", "db/mysql", "stop", "--dry-run")
	if code != 0 || !strings.Contains(text, "would run stop of db/mysql on n1") || !strings.Contains(text, "group db is running on n1") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

func TestCommandsWithoutArgumentsRefuseThem(t *testing.T) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
		if cmd.Use == cmd.Name() && cmd.Args == nil {
			t.Errorf("%s ignores its arguments", cmd.CommandPath())
		}
	}
	walk(root.Command(&cli.Env{}))
}
