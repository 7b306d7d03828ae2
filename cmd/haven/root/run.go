package root

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/crm"
	"haven/cmd/haven/internal/status"
	"haven/control"
	"haven/internal/instance"
	"haven/internal/phrase"
)

// Run executes a command line, without the program's name, and returns the exit code.
func Run(ctx context.Context, env *cli.Env, args []string) int {
	defer env.Close()
	root := Command(env)
	args, err := crm.Translate(root, args, func(global []string) api.Status { return lookUpStatus(ctx, *env, global) })
	if err != nil {
		_ = root.PersistentFlags().Parse(args) // only for --json; args has nothing but global flags
		return reportError(env, err, false)
	}
	root.SetArgs(append([]string{}, args...)) // with nil, cobra would use os.Args
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)

	err = root.ExecuteContext(ctx)
	if err == nil {
		err = env.HelpError
	}
	if unknown, ok := errors.AsType[*cli.UnknownCommand](err); ok {
		err = withSuggestion(unknown)
	}
	return reportError(env, err, status.IsPluginCall(args))
}

// lookupTimeout limits lookUpStatus, so that a daemon that hangs hardly delays the command's own timeout.
const lookupTimeout = 2 * time.Second

// lookUpStatus returns the status of the cluster that the global flags select. It works on a copy of env, because the
// command line is yet to be parsed. Errors are left for the command to report.
func lookUpStatus(ctx context.Context, env cli.Env, global []string) api.Status {
	defer env.Close()
	root := Command(&env)
	if root.PersistentFlags().Parse(global) != nil || root.PersistentPreRunE(root, nil) != nil {
		return api.Status{}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	report, _ := env.Dial().Status(ctx)
	return report.Status
}

func withSuggestion(e *cli.UnknownCommand) error {
	typed := strings.TrimSpace(cli.Name(e.Parent) + " " + e.Word)
	if verbs := crm.Ambiguous(e.Parent, e.Word); len(verbs) > 0 {
		return cli.Usagef("%s is ambiguous: %s", typed, strings.Join(verbs, ", "))
	}
	if meant := crm.Suggest(e.Parent, e.Word); len(meant) > 0 {
		return cli.Usagef("%v; did you mean %s?", e, strings.Join(meant, " or "))
	}
	return cli.Usagef("%v; see %s --help", e, e.Parent.CommandPath())
}

// reportError prints an error and returns its exit code. With asPlugin it follows the conventions of status -s.
func reportError(env *cli.Env, err error, asPlugin bool) int {
	if err == nil {
		return int(api.CodeOK)
	}
	if code, ok := errors.AsType[cli.ExitCode](err); ok {
		return int(code)
	}

	var e *control.Error
	if !errors.As(err, &e) {
		e = &control.Error{Code: api.CodeUsage, Text: err.Error()} // cobra's own complaints are about usage
	}
	if !env.Instance.IsDefault() { // the client knows only havend.service
		e.Text = strings.ReplaceAll(e.Text, control.LogCommand, env.LogCommand())
	}
	if e.Code == api.CodeDisconnected {
		e.Text = cmp.Or(explainNoDaemon(env), e.Text)
	}
	if reason := env.RemovalMessage(); e.Code == api.CodeDisconnected && reason != "" {
		e.Text = "havend has exited: " + reason
	}

	if asPlugin {
		return status.ReportPluginError(env, e)
	}
	if env.JSON {
		env.PrintJSON(e)
	} else {
		fmt.Fprintf(env.Err, "haven: %s\n", e.Text)
	}
	return int(e.Code)
}

// isUnconfigured reports whether the selected instance has neither a configuration nor a store.
func isUnconfigured(env *cli.Env) bool {
	for _, path := range []string{env.Instance.Config(), filepath.Join(cli.HeartbeatDirectory, "ha.cf")} {
		_, err := os.Stat(path)
		mayExist := errors.Is(err, os.ErrPermission) && path == env.Instance.Config()
		if err == nil || mayExist {
			return false
		}
	}
	return !env.Instance.HasStore()
}

// explainNoDaemon explains why no daemon answers. It returns "" if the client's own advice for havend.service fits.
func explainNoDaemon(env *cli.Env) string {
	if env.Socket != env.Instance.Socket() {
		return ""
	}
	none := isUnconfigured(env)
	if others := instance.ListNamed(); none && len(others) > 0 {
		var names []string
		for _, i := range others {
			names = append(names, i.Name)
		}
		return fmt.Sprintf("this host is a witness for other clusters: choose one with --instance %s",
			strings.Join(names, ", --instance "))
	}
	switch {
	case none:
		return fmt.Sprintf("havend does not answer, and there is no %s: create a cluster with haven init, "+
			"or join one with haven join ADDRESS",
			env.Instance.Config())
	case env.Instance.IsDefault():
		return ""
	case env.Instance.Name != "":
		return fmt.Sprintf("havend does not answer at %s: systemctl status havend@%s; %s",
			env.Socket, phrase.Shell(env.Instance.Name), env.LogCommand())
	}
	return fmt.Sprintf("havend does not answer at %s: %s starts it; %s",
		env.Socket, env.CommandLine("run"), env.LogCommand())
}
