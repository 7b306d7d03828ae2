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
	in          io.Reader
	out, err    io.Writer
	now         func() time.Time
	zone        *time.Location // for timestamps in the output
	interactive bool           // the input is a terminal
	terminal    bool           // the output is a terminal
	color       bool
	size        func() (rows, columns int) // of the terminal

	// The global options.
	instance instance.Instance // selected by --instance or --dir
	socket   string
	json     bool

	Host Host

	helped error // set if help was requested for an unknown command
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

// run executes a command line, without the program's name, and returns the exit code.
func (c *cli) run(ctx context.Context, args []string) int {
	root := c.root()
	root.SetArgs(args)
	root.SetIn(c.in)
	root.SetOut(c.out)
	root.SetErr(c.err)

	err := root.ExecuteContext(ctx)
	if err == nil {
		err = c.helped
	}
	return c.end(err, callsPlugin(args))
}

// end prints an error and returns its exit code. With asPlugin it follows the conventions of status -s.
func (c *cli) end(err error, asPlugin bool) int {
	if err == nil {
		return int(api.CodeOK)
	}
	var code exit
	if errors.As(err, &code) {
		return int(code)
	}
	var e *control.Error
	if !errors.As(err, &e) {
		e = &control.Error{Code: api.CodeUsage, Text: err.Error()} // cobra's own complaints are about usage
	}
	if !c.instance.Usual() { // the client knows only havend.service
		e.Text = strings.ReplaceAll(e.Text, control.LogCommand, c.logCommand())
	}
	if e.Code == api.CodeDisconnected {
		e.Text = cmp.Or(c.whyNoDaemon(), e.Text)
	}
	if reason := c.removed(); e.Code == api.CodeDisconnected && reason != "" {
		e.Text = "havend has ended: " + reason
	}

	if asPlugin {
		return c.pluginFailed(e)
	}
	if c.json {
		c.printJSON(e)
	} else {
		fmt.Fprintf(c.err, "haven: %s\n", e.Text)
	}
	return int(e.Code)
}

// removed returns the message that this machine's daemon has left if its node has been removed, or "".
func (c *cli) removed() string {
	if c.socket != c.instance.Socket() {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(c.instance.State(), control.RemovedFile)) // it is missing otherwise
	return strings.TrimSpace(string(text))
}

// noCluster reports whether the selected instance has neither a configuration nor a store.
func (c *cli) noCluster() bool {
	for _, path := range []string{c.instance.Config(), filepath.Join(heartbeatDirectory, "ha.cf")} {
		_, err := os.Stat(path)
		mayExist := errors.Is(err, os.ErrPermission) && path == c.instance.Config()
		if err == nil || mayExist {
			return false
		}
	}
	return !c.instance.HasStore()
}

// exit is an error that only sets the exit code; the message has been printed already.
type exit int

func (e exit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// fail returns an error with an exit code.
func fail(code api.Code, format string, a ...any) error {
	return control.Errorf(code, format, a...)
}

// usage returns an error with the exit code for wrong usage.
func usage(format string, a ...any) error { return fail(api.CodeUsage, format, a...) }

// printf writes to standard output.
func (c *cli) printf(format string, a ...any) { fmt.Fprintf(c.out, format, a...) }

// printJSON writes v to standard output as one line of JSON.
func (c *cli) printJSON(v any) {
	e := json.NewEncoder(c.out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		fmt.Fprintf(c.err, "haven: print JSON: %v\n", err)
	}
}

// client returns a new client, which the caller must close.
func (c *cli) client() *control.Client { return control.Dial(c.socket) }

// table prints rows in columns.
func (c *cli) table(rows ...[]string) {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	t.Flush()
	for line := range strings.Lines(b.String()) {
		c.printf("%s\n", strings.TrimRight(line, " \n"))
	}
}

// precise formats Unix milliseconds as local time with milliseconds: a failover can take less than a second.
func (c *cli) precise(wall int64) string {
	return time.UnixMilli(wall).In(c.zone).Format("2006-01-02 15:04:05.000")
}

// clock formats Unix milliseconds as local time, and 0 as "never".
func (c *cli) clock(wall int64) string {
	if wall == 0 {
		return "never"
	}
	return time.UnixMilli(wall).In(c.zone).Format("2006-01-02 15:04:05")
}

// parentCommand sets up a command that only has subcommands. By default cobra would print help for an
// unknown subcommand and report success.
func (c *cli) parentCommand(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.SuggestionsMinimumDistance = 2
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the unknown verb
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return unknownVerb(cmd, args) }
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if rest := cmd.Flags().Args(); cmd.HasSubCommands() && len(rest) > 0 {
			c.helped = unknownVerb(cmd, rest)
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

// unknownVerb returns the usage error for a missing or unknown subcommand, with suggestions.
func unknownVerb(cmd *cobra.Command, args []string) error {
	var verbs []string
	for _, v := range cmd.Commands() {
		if v.IsAvailableCommand() {
			verbs = append(verbs, v.Name())
		}
	}
	if len(args) == 0 && !cmd.HasParent() {
		return usage("missing command: one of %s; try haven status or haven --help", strings.Join(verbs, ", "))
	}
	if len(args) == 0 {
		return usage("%s: missing command: one of %s (%s --help)", cmd.CommandPath(), strings.Join(verbs, ", "), cmd.CommandPath())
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
		return usage("%s has no %q: one of %s", cmd.CommandPath(), args[0], strings.Join(verbs, ", "))
	}
	return usage("%s has no %q: did you mean %s?", cmd.CommandPath(), args[0], strings.Join(near, " or "))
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
