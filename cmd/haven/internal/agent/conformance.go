package agent

import (
	"context"
	"strings"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
)

// testConformance runs and reports the conformance run of an agent. It fails if a step has failed.
func testConformance(ctx context.Context, env *cli.Env, client *control.Client, name string, call control.AgentCall) error {
	run, err := client.TestAgent(ctx, name, call)
	if err != nil {
		return err
	}
	if env.JSON {
		env.PrintJSON(run)
	} else {
		printSteps(env, name, run.Steps)
	}
	if run.Outcome == api.Failed {
		return cli.ExitCode(api.CodeError)
	}
	return nil
}

// printSteps prints a line for each step, and the agent's output for those that have failed.
func printSteps(env *cli.Env, name string, steps []control.AgentStep) {
	failed := 0
	for _, step := range steps {
		if len(step.Violations) == 0 {
			env.Printf("ok    %s (%s)\n", step.Name, phrase.Duration(step.Took))
			continue
		}
		failed++
		for _, violation := range step.Violations {
			env.Printf("FAIL  %s: %s\n", step.Name, violation)
		}
		for line := range strings.Lines(step.Output) {
			env.Printf("        %s\n", problem.Printable(strings.TrimSuffix(line, "\n")))
		}
	}
	if failed > 0 {
		env.Printf("%s has failed %d of %d steps\n", name, failed, len(steps))
		return
	}
	env.Printf("%s has passed all %d steps\n", name, len(steps))
}
