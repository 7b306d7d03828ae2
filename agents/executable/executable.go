// Package executable turns an [agents.Agent] into a resource agent of the Open Cluster Framework (API 1.1), which
// Haven and Pacemaker can run:
//
//	func main() { executable.Main(Agent{}) }
//
// Each operation is a new process, so the agent can keep nothing in memory. Its Call has the parameters that its
// Metadata declares, the name of the instance, Purpose, Depth, Runner and Log; the Call says nothing of the group. The
// OCF API knows only two purposes: [agents.Probe] and [agents.CheckHealth]. Of the optional interfaces,
// [agents.Diagnoser] and [agents.Replicated] are used, and of the traits Metadata.Exclusive and Metadata.NoRehearsal.
package executable

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strconv"
	"syscall"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// The exit codes of the resource agent API.
const (
	exitSuccess       = 0
	exitGeneric       = 1
	exitArgs          = 2
	exitUnimplemented = 3
	exitNotInstalled  = 5
	exitNotConfigured = 6
	exitNotRunning    = 7
	exitDegraded      = 190
)

// Main performs the action that the command line names, and exits. The context of an operation ends on SIGTERM, and
// shortly before the cluster manager's timeout, so that there is time to say why.
func Main(a agents.Agent) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	x := &invocation{agent: a, getenv: os.Getenv, stdout: os.Stdout, stderr: os.Stderr}
	code := x.run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// invocation is one run of the executable.
type invocation struct {
	agent          agents.Agent
	getenv         func(string) string
	stdout, stderr io.Writer
}

// run returns the exit code.
func (x *invocation) run(ctx context.Context, args []string) (code int) {
	defer func() {
		if p := recover(); p != nil { // Go would exit with 2, which blames the parameters
			fmt.Fprintf(x.stderr, "%s\n", debug.Stack())
			code = x.exit(exitGeneric, fmt.Sprint("the agent panicked: ", p))
		}
	}()
	if len(args) != 1 {
		return x.exit(exitArgs, "expected one action: start, stop, monitor, validate-all or meta-data")
	}

	action := args[0]
	_, replicated := x.agent.(agents.Replicated)
	switch {
	case action == "meta-data":
		fmt.Fprint(x.stdout, metadata(x.agent))
		return exitSuccess
	case action == "start", action == "stop", action == "monitor", action == "validate-all", action == "diagnose":
	case action == "copy-state" && replicated:
	default:
		return x.exit(exitUnimplemented, "the action "+action+" is not implemented")
	}

	c := x.newCall(action)
	if err := x.check(c.Resource); err != nil {
		return x.reject(action, c, err)
	}
	timeout := x.timeout(action, c.Resource)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %s", timeout))
	defer cancel()
	return x.perform(ctx, action, c)
}

// newCall reads the call from the environment.
func (x *invocation) newCall(action string) *agents.Call {
	m := x.agent.Metadata(config.Resource{})
	r := config.Resource{Name: cmp.Or(x.getenv("OCF_RESOURCE_INSTANCE"), m.Name), Agent: m.Name, Params: map[string]string{}}
	for _, p := range m.Params {
		if value := x.getenv("OCF_RESKEY_" + p.Name); value != "" {
			r.Params[p.Name] = value
		}
	}

	c := &agents.Call{Resource: r}
	if level, _ := strconv.Atoi(x.getenv("OCF_CHECK_LEVEL")); level >= 10 {
		cluster := &config.Cluster{Groups: []config.Group{{Resources: []config.Resource{r}}}}
		c = agents.NewReview(cluster, &cluster.Groups[0], 0)
		if level < 20 {
			c.Depth = agents.Survey
		}
	}
	if action == "monitor" && cmp.Or(x.getenv("OCF_RESKEY_CRM_meta_interval"), "0") == "0" {
		c.Purpose = agents.Probe
	}
	c.Runner = newRunner(cmp.Or(x.getenv("HA_RSCTMP"), "/run/resource-agents"), c.Key())
	c.Log = slog.New(slog.NewTextHandler(x.stderr, nil))
	return c
}

// check returns an error if the definition is invalid.
func (x *invocation) check(r config.Resource) error {
	for _, p := range x.agent.Metadata(config.Resource{}).Params {
		if p.Required && r.Params[p.Name] == "" {
			return fmt.Errorf("the parameter %s is required", p.Name)
		}
	}
	return x.agent.Check(r)
}

// reject answers for an invalid definition. Such a resource cannot have been started, and a failed stop would get the
// node fenced for a typo. But an older version of the agent may have accepted the definition, and storage must not take
// that risk.
func (x *invocation) reject(action string, c *agents.Call, err error) int {
	isStorage := x.agent.Metadata(config.Resource{}).Exclusive
	switch {
	case action == "diagnose":
		x.printProblem(problem.Problem{Code: agents.Invalid, Headline: err.Error()})
		return exitSuccess
	case action == "stop" && !isStorage:
		return exitSuccess
	case c.Purpose == agents.Probe && !isStorage:
		return exitNotRunning
	}
	return x.exit(exitNotConfigured, err.Error())
}

// timeout returns the cluster manager's timeout, or else the agent's own, less a margin.
func (x *invocation) timeout(action string, r config.Resource) time.Duration {
	timeout := timeoutOf(x.agent.Metadata(r).Timing, action)
	if ms, err := strconv.ParseInt(x.getenv("OCF_RESKEY_CRM_meta_timeout"), 10, 32); err == nil && ms > 0 {
		timeout = time.Duration(ms) * time.Millisecond
	}
	return timeout - min(timeout/10, 2*time.Second)
}

// timeoutOf returns the default timeout of an action.
func timeoutOf(t agents.Timing, action string) time.Duration {
	switch action {
	case "start":
		return cmp.Or(t.Start, agents.ScriptTiming.Start)
	case "stop":
		return cmp.Or(t.Stop, agents.ScriptTiming.Stop)
	}
	return cmp.Or(t.Monitor, agents.ScriptTiming.Monitor)
}

// perform calls the agent for a valid definition.
func (x *invocation) perform(ctx context.Context, action string, c *agents.Call) int {
	// The API lets validate-all look at the node only from check level 10 on.
	if action == "start" || action == "validate-all" && c.Depth != agents.Routine {
		if p, ok := agents.First(agents.Diagnose(ctx, x.agent, c), agents.MissingPrerequisite); ok {
			return x.exit(exitNotInstalled, p.OneLine())
		}
	}

	switch action {
	case "start":
		return x.report(x.agent.Start(ctx, c), map[agents.Outcome]int{agents.Running: exitSuccess, agents.Unmonitored: exitSuccess})
	case "stop":
		return x.report(x.agent.Stop(ctx, c), map[agents.Outcome]int{agents.Stopped: exitSuccess, agents.Undetectable: exitSuccess})
	case "monitor":
		codes := map[agents.Outcome]int{
			agents.Running:      exitSuccess,
			agents.Soft:         exitDegraded,
			agents.Upgrading:    exitDegraded,
			agents.Stopped:      exitNotRunning,
			agents.Undetectable: exitNotRunning,
		}
		return x.report(x.agent.Monitor(ctx, c), codes)
	case "diagnose":
		for _, p := range agents.Diagnose(ctx, x.agent, c) {
			x.printProblem(p)
		}
	case "copy-state":
		x.printCopyState(x.agent.(agents.Replicated).CopyState(ctx, c))
	}
	return exitSuccess
}

// report returns the exit code of an outcome. codes has the exit codes of the outcomes that are not a failure of the
// action.
func (x *invocation) report(r agents.Report, codes map[agents.Outcome]int) int {
	if code, ok := codes[r.Outcome]; ok {
		return x.exit(code, r.Reason)
	}
	if r.Outcome == agents.Unable || r.Outcome == agents.Unanswered {
		return x.exit(exitNotInstalled, r.Reason)
	}
	return x.exit(exitGeneric, r.Reason)
}

// exit prints the exit reason, which cluster managers show in their status, and returns code.
func (x *invocation) exit(code int, reason string) int {
	if reason != "" && code != exitSuccess {
		prefix := cmp.Or(x.getenv("OCF_EXIT_REASON_PREFIX"), "ocf-exit-reason:")
		fmt.Fprintln(x.stderr, prefix+process.Printable(reason))
	}
	return code
}
