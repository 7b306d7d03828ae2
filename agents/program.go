package agents

import "haven/internal/process"

// The types of Call.Runner, for agents in other modules.
type (
	// Runner has two methods. Run(ctx, Command) (Output, error) waits for a program; an exit code is no error. If the
	// context ends first, Run kills the program and its descendants. Spawn(ctx, Command) (pid int, err error) starts a
	// program that outlives the operation, with its output in Command.Log.
	Runner = process.Spawner
	// Command is a program to run: its absolute Path and Args, and optionally Env, Dir, User and Stdin. Set
	// Daemonizes if its children are meant to stay.
	Command = process.Command
	// Output is the result of a program: its Exit code, All that it has printed, and with Command.SeparateStdout
	// its Stdout. Tail returns its last lines, for a reason.
	Output = process.Output
)
