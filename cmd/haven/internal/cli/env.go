// Package cli is what all commands of haven share: the environment of an invocation, output, errors with exit
// codes, flags, prompts, shell completion, and sending requests to the daemon. The commands are in the packages
// beside it, and package root assembles them.
package cli

import (
	"context"
	"io"
	"time"

	"haven/agents/drbd"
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
	Now          func() time.Time
	Zone         *time.Location // for timestamps in the output
	Interactive  bool           // the input is a terminal
	Terminal     bool           // the output is a terminal
	Color        bool
	TerminalSize func() (rows, columns int) // of the terminal

	// The global options.
	Instance instance.Instance // selected by --instance or --dir
	Socket   string
	JSON     bool

	// HidesOutput makes Dial's client leave out what programs have printed.
	HidesOutput bool

	Host Host

	HelpError error // set if help was requested for an unknown command

	client *control.Client
}

// Host is what commands use on this machine without going through the daemon. Tests replace it.
type Host struct {
	// DRBD is the kernel's DRBD. If it is nil, the real one is used.
	DRBD *drbd.Kernel
	// Syslog logs a line for the DRBD handlers. It may be nil.
	Syslog func(text string)
	// ControlDaemon does to this node's daemon what systemctl does for an action: start, stop, restart, enable or
	// disable. It returns when a started daemon is ready, or a stopped one has exited. The action may also be HandOver.
	ControlDaemon func(ctx context.Context, action string) error
	// CheckDaemonStart returns an error if the daemon would not come up after a restart.
	CheckDaemonStart func(context.Context) error
	// Reboot asks systemd to reboot this machine, and does not wait for that.
	Reboot func(context.Context) error
	// Diagnose examines this machine when no daemon answers. If files is set, Diagnose also collects the files for a
	// report.
	Diagnose func(ctx context.Context, files bool) (control.Diagnosis, error)
	// Site returns what this machine knows about the nodes of a converted cluster. It may be nil.
	Site func(*config.Cluster) changeover.Site
	// PollInterval is how often haven ipvs drain and haven node reboot poll. Zero means once a second.
	PollInterval time.Duration
}

// HandOver is the action of Host.ControlDaemon that restarts the daemon, and moves the node's groups as a stop does.
const HandOver = "hand-over"

// Dial returns the client for the selected daemon. The whole invocation shares one client, which Close closes.
func (env *Env) Dial() *control.Client {
	if env.client == nil {
		env.client = control.Dial(env.Socket)
	}
	if env.HidesOutput {
		return env.client.WithoutOutput()
	}
	return env.client
}

// Close closes the client, if there is one. A later Dial makes a new one.
func (env *Env) Close() {
	if env.client != nil {
		env.client.Close()
		env.client = nil
	}
}
