package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/convert/changeover"
	"haven/internal/instance"
)

// Env is the environment of one invocation of the program: its input, output and global options.
// It is not safe for concurrent use.
type Env struct {
	In           io.Reader
	Out, Err     io.Writer
	now          func() time.Time
	zone         *time.Location // for timestamps in the output
	interactive  bool           // the input is a terminal
	terminal     bool           // the output is a terminal
	color        bool
	TerminalSize func() (rows, columns int) // of the terminal

	// The global options.
	instance instance.Instance // selected by --instance or --dir
	socket   string
	JSON     bool

	Host Host

	HelpError error // set if help was requested for an unknown command
}

// Host is what commands use on this machine without going through the daemon. Tests replace it.
type Host struct {
	// DRBD is the kernel's DRBD. If it is nil, the real one is used.
	DRBD *drbd.Kernel
	// Syslog logs a line for the DRBD handlers. It may be nil.
	Syslog func(text string)
	// RestartDaemon restarts this node's daemon, and returns when it is ready.
	RestartDaemon func(context.Context) error
	// CheckDaemonStart returns an error if the daemon would not come up after a restart.
	CheckDaemonStart func(context.Context) error
	// Diagnose examines this machine when no daemon answers. With files it also collects those for a report.
	Diagnose func(ctx context.Context, files bool) (control.Diagnosis, error)
	// Site returns what this machine knows about the nodes of a converted cluster. It may be nil.
	Site func(*config.Cluster) changeover.Site
	// PollInterval is how often haven ipvs --wait polls the IPVS table. Zero means once a second.
	PollInterval time.Duration
}

// Run executes a command line, without the program's name, and returns the exit code.
func Run(ctx context.Context, env *Env, args []string) int {
	root := newRoot(env)
	root.SetArgs(args)
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)

	err := root.ExecuteContext(ctx)
	if err == nil {
		err = env.HelpError
	}
	return reportError(env, err, IsPluginCall(args))
}

// reportError prints an error and returns its exit code. With asPlugin it follows the conventions of status -s.
func reportError(env *Env, err error, asPlugin bool) int {
	if err == nil {
		return int(api.CodeOK)
	}
	var code ExitCode
	if errors.As(err, &code) {
		return int(code)
	}
	var e *control.Error
	if !errors.As(err, &e) {
		e = &control.Error{Code: api.CodeUsage, Text: err.Error()} // cobra's own complaints are about usage
	}
	if !env.instance.Usual() { // the client knows only havend.service
		e.Text = strings.ReplaceAll(e.Text, control.LogCommand, env.LogCommand())
	}
	if e.Code == api.CodeDisconnected {
		e.Text = cmp.Or(explainNoDaemon(env), e.Text)
	}
	if reason := env.RemovalMessage(); e.Code == api.CodeDisconnected && reason != "" {
		e.Text = "havend has ended: " + reason
	}

	if asPlugin {
		return ReportPluginError(env, e)
	}
	if env.JSON {
		env.PrintJSON(e)
	} else {
		fmt.Fprintf(env.Err, "haven: %s\n", e.Text)
	}
	return int(e.Code)
}

// RemovalMessage returns the message that this machine's daemon has left if its node has been removed, or "".
func (env *Env) RemovalMessage() string {
	if env.socket != env.instance.Socket() {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(env.instance.State(), control.RemovedFile)) // it is missing otherwise
	return strings.TrimSpace(string(text))
}

// isUnconfigured reports whether the selected instance has neither a configuration nor a store.
func isUnconfigured(env *Env) bool {
	for _, path := range []string{env.instance.Config(), filepath.Join(heartbeatDirectory, "ha.cf")} {
		_, err := os.Stat(path)
		mayExist := errors.Is(err, os.ErrPermission) && path == env.instance.Config()
		if err == nil || mayExist {
			return false
		}
	}
	return !env.instance.HasStore()
}

// ExitCode is an error that only sets the exit code; the message has been printed already.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Errorf returns an error with an exit code.
func Errorf(code api.Code, format string, a ...any) error {
	return control.Errorf(code, format, a...)
}

// Usagef returns an error with the exit code for wrong usage.
func Usagef(format string, a ...any) error { return Errorf(api.CodeUsage, format, a...) }

// Printf writes to standard output.
func (env *Env) Printf(format string, a ...any) { fmt.Fprintf(env.Out, format, a...) }

// PrintJSON writes v to standard output as one line of JSON.
func (env *Env) PrintJSON(v any) {
	e := json.NewEncoder(env.Out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		fmt.Fprintf(env.Err, "haven: print JSON: %v\n", err)
	}
}

// Dial returns a new client, which the caller must close.
func (env *Env) Dial() *control.Client { return control.Dial(env.socket) }

// PrintTable prints rows in columns.
func (env *Env) PrintTable(rows ...[]string) {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	t.Flush()
	for line := range strings.Lines(b.String()) {
		env.Printf("%s\n", strings.TrimRight(line, " \n"))
	}
}

// FormatTimeMillis formats Unix milliseconds as local time with milliseconds: a failover can take less than a second.
func (env *Env) FormatTimeMillis(wall int64) string {
	return time.UnixMilli(wall).In(env.zone).Format("2006-01-02 15:04:05.000")
}

// FormatTime formats Unix milliseconds as local time, and 0 as "never".
func (env *Env) FormatTime(wall int64) string {
	if wall == 0 {
		return "never"
	}
	return time.UnixMilli(wall).In(env.zone).Format("2006-01-02 15:04:05")
}

// ParentCommand sets up a command that only has subcommands. By default cobra would print help for an
// unknown subcommand and report success.
func (env *Env) ParentCommand(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.SuggestionsMinimumDistance = 2
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the unknown verb
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return UnknownCommandError(cmd, args) }
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if rest := cmd.Flags().Args(); cmd.HasSubCommands() && len(rest) > 0 {
			env.HelpError = UnknownCommandError(cmd, rest)
			return
		}
		showHelp(cmd)
	})
	return cmd
}

// showHelp prints a command's description and usage.
func showHelp(cmd *cobra.Command) {
	out := cmd.OutOrStdout()
	text := cmd.Long
	if text == "" {
		text = cmd.Short
	}
	fmt.Fprintf(out, "%s\n\n%s", strings.TrimSpace(text), cmd.UsageString())
}

// UnknownCommandError returns the usage error for a missing or unknown subcommand, with suggestions.
func UnknownCommandError(cmd *cobra.Command, args []string) error {
	var verbs []string
	for _, v := range cmd.Commands() {
		if v.IsAvailableCommand() {
			verbs = append(verbs, v.Name())
		}
	}
	if len(args) == 0 && !cmd.HasParent() {
		return Usagef("missing command: one of %s; try haven status or haven --help", strings.Join(verbs, ", "))
	}
	if len(args) == 0 {
		return Usagef("%s: missing command: one of %s (%s --help)", cmd.CommandPath(), strings.Join(verbs, ", "), cmd.CommandPath())
	}
	near := cmd.SuggestionsFor(args[0])
	for _, noun := range cmd.Root().Commands() {
		for _, v := range noun.Commands() {
			if noun != cmd && v.IsAvailableCommand() && v.Name() == args[0] {
				near = append(near, v.CommandPath())
			}
		}
	}
	if len(near) == 0 {
		return Usagef("%s has no %q: one of %s", cmd.CommandPath(), args[0], strings.Join(verbs, ", "))
	}
	return Usagef("%s has no %q: did you mean %s?", cmd.CommandPath(), args[0], strings.Join(near, " or "))
}

// terminalSize returns 0, 0 if the size is unknown.
func terminalSize(f *os.File) (rows, columns int) {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Row), int(size.Col)
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
