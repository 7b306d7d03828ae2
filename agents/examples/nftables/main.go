// Nftables is a resource agent that loads a table of firewall rules on the node that runs its group, such as the
// port forwardings of a gateway. It is an example for package agents/executable.
package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/agents/executable"
	"haven/config"
	"haven/problem"
)

func main() { executable.Main(agent{}) }

const nft = "/usr/sbin/nft"

type agent struct{}

// Metadata describes the agent, for haven agent info.
func (agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:    "nftables",
		Summary: "a table of firewall rules that moves with its group",
		Params: []agents.Param{
			{Name: "table", Required: true, Doc: "the table's name; nothing else may use it"},
			{Name: "file", Required: true, Doc: "the file with the table's chains and sets"},
			{Name: "family", Default: "inet", Doc: "the table's address family"},
		},
		Timing: agents.Timing{Start: 20 * time.Second, Stop: 20 * time.Second, Monitor: 20 * time.Second, Interval: 10 * time.Second},
	}
}

var word = regexp.MustCompile(`^[a-zA-Z]\w*$`)

// Check looks at the definition alone, so its answer is the same on every node.
func (agent) Check(r config.Resource) error {
	if !word.MatchString(r.Params["table"]) || !word.MatchString(family(r)) {
		return fmt.Errorf("%q is not the name of a table: use letters, digits and underscores", table(r))
	}
	if file := r.Params["file"]; !filepath.IsAbs(file) || strings.ContainsAny(file, "\"*?[\n") {
		return fmt.Errorf("file = %q is not an absolute path without quotes and wildcards", file)
	}
	return nil
}

func family(r config.Resource) string { return cmp.Or(r.Params["family"], "inet") }

// table returns the table as nft names it: "table inet gateway".
func table(r config.Resource) string { return "table " + family(r) + " " + r.Params["table"] }

// removal returns commands that succeed whether or not the table exists.
func removal(r config.Resource) string { return fmt.Sprintf("add %s\ndelete %[1]s\n", table(r)) }

// replacement returns commands that replace the table in one transaction.
func replacement(r config.Resource) string {
	return fmt.Sprintf("%s%s {\ninclude \"%s\"\n}\n", removal(r), table(r), r.Params["file"])
}

// Start loads the table. A second start replaces it, so its rules are never doubled.
func (agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	if _, err := run(ctx, c, replacement(c.Resource), "--file", "-"); err != nil {
		return agents.Fail("cannot load the rules: %w", err)
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop removes the table. It must work without the file, because a failed stop blocks the failover.
func (agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	if _, err := run(ctx, c, removal(c.Resource), "--file", "-"); err != nil {
		return agents.Fail("cannot remove the rules: %w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor notices that the table is gone, as after the "flush ruleset" of a firewall's reload.
func (agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	if reason := c.CheckProgram(nft); reason != "" {
		return agents.Missing("%s", reason)
	}
	tables, err := run(ctx, c, "", "list", "tables")
	if err != nil {
		return agents.Fail("cannot list the tables: %w", err)
	}
	if !slices.Contains(strings.Split(tables, "\n"), table(c.Resource)) {
		return agents.Reportf(agents.Stopped, "%s is not loaded", table(c.Resource))
	}
	return agents.Report{Outcome: agents.Running}
}

// Diagnose finds a mistake in a standby's file before a failover does.
func (agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	if reason := c.CheckProgram(nft); reason != "" {
		return agents.Finding(agents.MissingPrerequisite, reason)
	}
	out, err := c.Runner.Run(ctx, agents.Command{Path: nft, Args: []string{"--check", "--file", "-"}, Stdin: replacement(c.Resource)})
	if err != nil || out.Exit == 0 { // a timeout says nothing about the file
		return nil
	}
	return []problem.Problem{{
		Code:     agents.MissingPrerequisite,
		Part:     "bad-rules",
		Headline: "nft rejects " + c.Resource.Params["file"],
		Output:   out.Tail(),
		Fix:      "copy the file from a node where it works",
	}}
}

// run runs nft, and returns its output.
func run(ctx context.Context, c *agents.Call, input string, args ...string) (string, error) {
	out, err := c.Runner.Run(ctx, agents.Command{Path: nft, Args: args, Stdin: input, SeparateStdout: true})
	if err == nil && out.Exit != 0 {
		err = fmt.Errorf("nft: exit code %d: %s", out.Exit, out.Tail())
	}
	return out.Stdout, err
}
