package fencing

import (
	"context"

	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// Validator returns [Programs.Check] for this machine's fence agents, as an additional validation of a configuration.
func Validator(ctx context.Context, runner process.Runner) func(*config.Cluster, config.Locate) (errs, warnings problem.List) {
	return func(c *config.Cluster, at config.Locate) (problem.List, problem.List) {
		programs := Programs{Runner: runner}
		return programs.Check(ctx, c, at)
	}
}
