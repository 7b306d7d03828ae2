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

// cli is the environment of one invocation of the program: its input, output and global options.
// It is not safe for concurrent use.
type cli struct {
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
func (c *cli) Run(ctx context.Context, args []string) int {
	root := c.newRoot()
	root.SetArgs(args)
	root.SetIn(c.In)
	root.SetOut(c.Out)
	root.SetErr(c.Err)

	err := root.ExecuteContext(ctx)
	if err == nil {
		err = c.HelpError
	}
	return c.reportError(err, IsPluginCall(args))
}

// reportError prints an error and returns its exit code. With asPlugin it follows the conventions of status -s.
func (c *cli) reportError(err error, asPlugin bool) int {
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
	if !c.instance.Usual() { // the client knows only havend.service
		e.Text = strings.ReplaceAll(e.Text, control.LogCommand, c.LogCommand())
	}
	if e.Code == api.CodeDisconnected {
		e.Text = cmp.Or(c.explainNoDaemon(), e.Text)
	}
	if reason := c.RemovalMessage(); e.Code == api.CodeDisconnected && reason != "" {
		e.Text = "havend has ended: " + reason
	}

	if asPlugin {
		return c.ReportPluginError(e)
	}
	if c.JSON {
		c.PrintJSON(e)
	} else {
		fmt.Fprintf(c.Err, "haven: %s\n", e.Text)
	}
	return int(e.Code)
}

// RemovalMessage returns the message that this machine's daemon has left if its node has been removed, or "".
func (c *cli) RemovalMessage() string {
	if c.socket != c.instance.Socket() {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(c.instance.State(), control.RemovedFile)) // it is missing otherwise
	return strings.TrimSpace(string(text))
}

// isUnconfigured reports whether the selected instance has neither a configuration nor a store.
func (c *cli) isUnconfigured() bool {
	for _, path := range []string{c.instance.Config(), filepath.Join(heartbeatDirectory, "ha.cf")} {
		_, err := os.Stat(path)
		mayExist := errors.Is(err, os.ErrPermission) && path == c.instance.Config()
		if err == nil || mayExist {
			return false
		}
	}
	return !c.instance.HasStore()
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
func (c *cli) Printf(format string, a ...any) { fmt.Fprintf(c.Out, format, a...) }

// PrintJSON writes v to standard output as one line of JSON.
func (c *cli) PrintJSON(v any) {
	e := json.NewEncoder(c.Out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		fmt.Fprintf(c.Err, "haven: print JSON: %v\n", err)
	}
}

// Dial returns a new client, which the caller must close.
func (c *cli) Dial() *control.Client { return control.Dial(c.socket) }

// PrintTable prints rows in columns.
func (c *cli) PrintTable(rows ...[]string) {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	t.Flush()
	for line := range strings.Lines(b.String()) {
		c.Printf("%s\n", strings.TrimRight(line, " \n"))
	}
}

// FormatTimeMillis formats Unix milliseconds as local time with milliseconds: a failover can take less than a second.
func (c *cli) FormatTimeMillis(wall int64) string {
	return time.UnixMilli(wall).In(c.zone).Format("2006-01-02 15:04:05.000")
}

// FormatTime formats Unix milliseconds as local time, and 0 as "never".
func (c *cli) FormatTime(wall int64) string {
	if wall == 0 {
		return "never"
	}
	return time.UnixMilli(wall).In(c.zone).Format("2006-01-02 15:04:05")
}

// ParentCommand sets up a command that only has subcommands. By default cobra would print help for an
// unknown subcommand and report success.
func (c *cli) ParentCommand(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.SuggestionsMinimumDistance = 2
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the unknown verb
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return UnknownCommandError(cmd, args) }
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if rest := cmd.Flags().Args(); cmd.HasSubCommands() && len(rest) > 0 {
			c.HelpError = UnknownCommandError(cmd, rest)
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
