// Command havend is Haven's daemon. It parses the flags, and leaves the rest to package daemon.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"haven/agents"
	"haven/agents/standard"
	"haven/cmd/havend/daemon"
	"haven/cmd/havend/internal/jobs"
	"haven/cmd/havend/internal/logging"
	"haven/cmd/havend/internal/realtime"
	"haven/cmd/havend/internal/renewal"
	"haven/cmd/havend/internal/startup"
	"haven/internal/child"
	"haven/problem"
	"haven/readiness/diagnosis"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal"
	"haven/resources"
)

// Exit codes as in sysexits(3), so that a supervisor knows when a restart is useless.
const (
	exitOK     = 0
	exitError  = 1
	exitUsage  = 64
	exitConfig = 78
)

func main() {
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	if len(args) == 2 && args[0] == daemon.DatabaseJobCommand {
		return runDatabaseJob(args[1])
	}
	if len(args) == 2 && args[0] == rehearsal.Command {
		return runRehearsal(args[1])
	}
	if len(args) == 2 && args[0] == child.Command {
		return child.Main(args[1], append(diagnosis.ChildTasks(), filecompare.ScanTask)...)
	}
	if len(args) == 3 && (args[0] == jobs.BeginCommand || args[0] == jobs.EndCommand) {
		return jobs.Main(args[0], args[1], args[2])
	}
	if len(args) > 0 && args[0] == renewal.Command {
		return runRenewal(args[1:])
	}
	s, code := parse(args)
	if s == nil {
		return code
	}

	// Catch SIGPIPE, so that the daemon survives the reader of its log. An ignored signal would be inherited.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	stderr := logging.NewSpool(os.Stderr, "havend: dropped %d log lines: the log was not read fast enough\n")
	defer stderr.Flush()
	if s.Check {
		if err := s.DryRun(); err != nil {
			return reportFatal(stderr, err)
		}
		return exitOK
	}
	realtime.ReserveThreads() // call this early, so that the threads' stacks get unused pages, which stay out of memory
	realtime.CalmMonitor()
	log := slog.New(logging.NewHandler(stderr, s.Verbose))
	if err := daemon.Run(s, log); err != nil {
		return reportFatal(stderr, err)
	}
	return exitOK
}

// reportFatal prints a fatal error and returns its exit code.
func reportFatal(stderr io.Writer, err error) int {
	if problems, ok := errors.AsType[problem.List](err); ok {
		fmt.Fprintf(stderr, "havend: invalid configuration:\n%v\n", problems)
		return exitConfig
	}
	fmt.Fprintf(stderr, "havend: %v\n", err)
	if errors.As(err, new(startup.PermanentError)) {
		return exitConfig
	}
	return exitError
}

// runRenewal runs the helper of a restart for the daemon with these flags, and returns the exit code.
func runRenewal(flags []string) int {
	s, code := parse(flags)
	if s == nil {
		return code
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // as in the daemon
	log := slog.New(logging.NewHandler(os.Stderr, s.Verbose))
	if err := daemon.RunRenewal(s, flags, log); err != nil {
		log.Error("the helper for the restart of havend has failed", "error", err)
		return exitError
	}
	return exitOK
}

// runDatabaseJob returns the exit code. SIGTERM ends the job as a power cut would.
func runDatabaseJob(file string) int {
	log := slog.New(logging.NewHandler(os.Stderr, false))
	agents := standard.NewSet(standard.Options{Programs: resources.Programs{Purpose: "database"}})
	if err := agents.Databases.RunJob(context.Background(), file, log); err != nil {
		log.Error("failed to copy the primary's data to the database server", "error", err)
		return exitError
	}
	return exitOK
}

// runRehearsal runs a stage of a rehearsal's sandbox, and returns the exit code.
func runRehearsal(stage string) int {
	return rehearsal.Main(stage, rehearsal.Node{
		Agents: func(p rehearsal.Plan, runDir string) *agents.Registry {
			source := standard.Source{Heartbeat: p.HeartbeatDir, RunDir: runDir, Programs: resources.Programs{Purpose: "meta-data"}}
			return source.Agents(p.Node, false).Registry
		},
		CheckTypes: daemon.NodeChecks(),
	})
}
