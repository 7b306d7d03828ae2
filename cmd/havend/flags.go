package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/internal/instance"
	"haven/internal/version"
)

// parse returns nil and an exit code if the daemon is not to run.
func parse(args []string) (*startup.Settings, int) {
	s := new(startup.Settings)
	f := flag.NewFlagSet("havend", flag.ContinueOnError)
	f.StringVar(&s.ConfigFile, "config", "/etc/haven/haven.toml", "the configuration `file`")
	f.StringVar(&s.HeartbeatDir, "heartbeat", "", "read ha.cf, haresources and authkeys in this `directory` instead of --config and --key")
	f.StringVar(&s.SplitBrain, "split-brain", "", "set to `accepted` to let Heartbeat groups with storage run without fencing")
	f.StringVar(&s.Node, "node", "", "this node's `name` (default: the stored name; on first start the hostname, or Heartbeat's nodeinfo)")
	f.StringVar(&s.StateDir, "state-dir", "/var/lib/haven", "`directory` for the cluster state")
	f.StringVar(&s.RunDir, "run-dir", "/run/haven", "`directory` for runtime files, emptied at boot")
	f.StringVar(&s.Socket, "socket", "", "`path` of the control socket (default: RUN-DIR/haven.sock)")
	f.StringVar(&s.Key, "key", "/etc/haven/key", "the key `file`, mode 0600 (`haven key generate`)")
	f.Var(&s.Listen, "listen", "bind the first link to this `ADDRESS:PORT` (behind NAT or a published port); "+
		"[nodes] lists the address that peers use")
	f.BoolVar(&s.Verbose, "verbose", false, "enable debug logging")
	f.BoolVar(&s.Check, "check", false, "only check whether havend could start with these flags and take over from the running daemon")
	name := f.String("instance", "", "run as the witness havend@`NAME`, with its files in /var/lib/haven@NAME")
	dir := f.String("dir", "", "keep all files in this `directory` (default: $HAVEN_DIR; "+
		"for non-root users ~/.local/state/haven, if it contains a key)")
	show := f.Bool("version", false, "print the version")
	f.Usage = func() {
		fmt.Fprintf(f.Output(), "havend is Haven's high availability daemon. It runs in the foreground.\n\nusage: havend [flags]\n\n")
		f.PrintDefaults()
		fmt.Fprintf(f.Output(), "\nSIGTERM migrates this node's groups to other nodes and exits, unless systemd is restarting havend;\n"+
			"SIGHUP reloads the configuration.\n")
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
	if s.SplitBrain != "" && s.SplitBrain != "accepted" {
		fmt.Fprintf(os.Stderr, "havend: --split-brain %q: the only valid value is accepted\n", s.SplitBrain)
		return nil, exitUsage
	}
	if s.SplitBrain != "" && s.HeartbeatDir == "" {
		fmt.Fprintln(os.Stderr, `havend: --split-brain requires --heartbeat; in haven.toml, set split_brain = "accepted" in the group`)
		return nil, exitUsage
	}
	if err := applyInstanceDefaults(s, f, *name, *dir); err != nil {
		fmt.Fprintf(os.Stderr, "havend: %v\n", err)
		return nil, exitUsage
	}
	if s.Socket == "" {
		s.Socket = s.RunDir + "/haven.sock"
	}
	return s, exitOK
}

// applyInstanceDefaults fills in the flags that were not given, from the daemon's instance.
func applyInstanceDefaults(s *startup.Settings, f *flag.FlagSet, name, dir string) (err error) {
	s.Instance, err = instance.Choose(name, dir)
	if err != nil {
		return err
	}

	defaults := map[string]string{
		"config":    s.Instance.Config(),
		"key":       s.Instance.Key(),
		"state-dir": s.Instance.StateDir(),
		"run-dir":   s.Instance.RunDir(),
	}
	if text, err := config.ReadLimited(s.Instance.Listen()); err == nil {
		defaults["listen"] = strings.TrimSpace(string(text))
	}
	f.Visit(func(given *flag.Flag) { delete(defaults, given.Name) })
	for name, value := range defaults {
		if setErr := f.Set(name, value); setErr != nil { // only the value of listen can be invalid
			err = errors.Join(err, fmt.Errorf("%s: %w", s.Instance.Listen(), setErr))
		}
	}
	return err
}
