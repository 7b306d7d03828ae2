// Command havend is Haven's daemon. It parses the flags, and leaves the rest to package daemon.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"haven/cmd/havend/realtime"
	"haven/config"
	"haven/internal/instance"
	"haven/internal/version"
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
	if len(args) == 2 && args[0] == DatabaseJobCommand {
		return runDatabaseJob(args[1])
	}
	s, code := parse(args)
	if s == nil {
		return code
	}

	// Catch SIGPIPE, so that the daemon survives the reader of its log. An ignored signal would be inherited.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	stderr := newSpool(os.Stderr, "havend: %d lines of this log are lost: it was not read in time\n")
	defer stderr.flush()
	if s.check {
		if err := s.DryRun(); err != nil {
			return reportFatal(stderr, err)
		}
		return exitOK
	}
	realtime.ReserveThreads() // early: their stacks then get pages that have never been used, and stay out of memory
	log := slog.New(NewHandler(stderr, s.verbose))
	if err := Run(context.Background(), s, log); err != nil {
		return reportFatal(stderr, err)
	}
	return exitOK
}

// reportFatal prints a fatal error and returns its exit code.
func reportFatal(stderr io.Writer, err error) int {
	var problems config.Problems
	if errors.As(err, &problems) {
		fmt.Fprintf(stderr, "havend: the configuration cannot be used:\n%v\n", problems)
		return exitConfig
	}
	fmt.Fprintf(stderr, "havend: %v\n", err)
	if errors.As(err, new(PermanentError)) {
		return exitConfig
	}
	return exitError
}

// PermanentError is a fatal error that a restart does not fix.
type PermanentError struct{ Err error }

func (e PermanentError) Error() string { return e.Err.Error() }

// Settings are the daemon's flags, which havend --help describes.
type Settings struct {
	Instance     instance.Instance
	ConfigFile   string
	HeartbeatDir string
	splitBrain   string
	node         string
	KnownNode    string // this node's name, once the daemon has read it from its store or its file
	check        bool
	stateDir     string
	runDir       string
	socket       string
	key          string
	listen       config.Listen
	verbose      bool
}

// parse returns nil and an exit code if the daemon is not to run.
func parse(args []string) (*Settings, int) {
	s := new(Settings)
	f := flag.NewFlagSet("havend", flag.ContinueOnError)
	f.StringVar(&s.ConfigFile, "config", "/etc/haven/haven.toml", "the configuration `file`")
	f.StringVar(&s.HeartbeatDir, "heartbeat", "", "read ha.cf, haresources and authkeys in this `directory` instead of --config and --key")
	f.StringVar(&s.splitBrain, "split-brain", "", "`accepted`: heartbeat's groups with storage may run without fencing")
	f.StringVar(&s.node, "node", "", "this node's `name` (default: the one in its store; at first the host's, or heartbeat's nodeinfo)")
	f.StringVar(&s.stateDir, "state-dir", "/var/lib/haven", "`directory` of the cluster's log")
	f.StringVar(&s.runDir, "run-dir", "/run/haven", "`directory` for runtime files, emptied at boot")
	f.StringVar(&s.socket, "socket", "", "`path` of the control socket (default: RUN-DIR/haven.sock)")
	f.StringVar(&s.key, "key", "/etc/haven/key", "the key `file`, mode 0600 (`haven key generate`)")
	f.Var(&s.listen, "listen", "open the first link at this `ADDRESS:PORT`, behind a published port; [nodes] has what the others use")
	f.BoolVar(&s.verbose, "verbose", false, "log more")
	f.BoolVar(&s.check, "check", false, "only find out whether a daemon with these flags would start, and take over from the running one")
	name := f.String("instance", "", "be the witness havend@`NAME`, whose files are in /var/lib/haven@NAME")
	dir := f.String("dir", "", "keep all files in this `directory` (default: $HAVEN_DIR; without root ~/.local/state/haven, if that has a key)")
	show := f.Bool("version", false, "print the version")
	f.Usage = func() {
		fmt.Fprintf(f.Output(), "havend is Haven's daemon; it stays in the foreground.\n\nusage: havend [flags]\n\n")
		f.PrintDefaults()
		fmt.Fprintf(f.Output(), "\nSIGTERM stops this node's groups, hands them over and leaves; SIGHUP reads the configuration again.\n")
	}

	if err := f.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil, exitOK
		}
		return nil, exitUsage
	}
	if *show {
		fmt.Println("havend", version.Full())
		return nil, exitOK
	}
	if f.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "havend: unexpected argument %q\n", f.Arg(0))
		return nil, exitUsage
	}
	if s.splitBrain != "" && s.splitBrain != "accepted" {
		fmt.Fprintf(os.Stderr, "havend: --split-brain %q: the only valid value is accepted\n", s.splitBrain)
		return nil, exitUsage
	}
	if s.splitBrain != "" && s.HeartbeatDir == "" {
		fmt.Fprintln(os.Stderr, `havend: --split-brain needs --heartbeat; a haven.toml says split_brain = "accepted" in the group`)
		return nil, exitUsage
	}
	if err := applyInstanceDefaults(s, f, *name, *dir); err != nil {
		fmt.Fprintf(os.Stderr, "havend: %v\n", err)
		return nil, exitUsage
	}
	if s.socket == "" {
		s.socket = s.runDir + "/haven.sock"
	}
	return s, exitOK
}
