package fencing

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Exit codes of a fence agent.
const (
	exitOK  = 0
	exitOff = 2 // of status and monitor: the device answers, and the target is off
)

// errTimeout is the cause when a call exceeds its deadline.
var errTimeout = diag.New("timed out")

// request is the text that an agent gets on its standard input.
type request struct {
	text    string
	secrets []string // values to mask in output
}

// newRequest builds a request. Agents use the last of two lines with the same name, and reboot by default. So the
// action comes last, and no parameter can override the action or the target.
func newRequest(d config.FenceDevice, m *agentMetadata, action, target string) (request, error) {
	var r request
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		value := d.Params[name]
		if strings.EqualFold(name, "action") || strings.EqualFold(name, "option") || whyWithheld(m, name, value) != "" {
			continue
		}
		if sameParamName(name, "ssh_options") {
			value = withPrompt(m, value)
		}
		if base, ok := fileParam(m, name); ok {
			secret, err := config.ReadSecret(value)
			if err != nil {
				return r, diag.Errorf("parameter %s: %w", name, err)
			}
			name = base
			value = secret
			r.secrets = append(r.secrets, secret)
		} else if isSecretParam(name) {
			r.secrets = append(r.secrets, value)
		}
		if !isOneLine(name) || !isOneLine(value) || name == "" || strings.Contains(name, "=") {
			return r, diag.Errorf("parameter %q cannot be sent: its name and value must not contain line breaks", name)
		}
		fmt.Fprintf(&b, "%s=%s\n", name, value)
	}
	if target != "" {
		if _, ok := d.Params["nodename"]; !ok {
			fmt.Fprintf(&b, "nodename=%s\n", target)
		}
		for _, name := range plugNames(d, m) {
			fmt.Fprintf(&b, "%s=%s\n", name, targetPort(d, target))
		}
	}
	fmt.Fprintf(&b, "action=%s\n", action)
	r.text = b.String()
	return r, nil
}

// plugNames returns the parameters that name the target at the device.
// Without metadata both are sent; agents ignore unknown parameters.
func plugNames(d config.FenceDevice, m *agentMetadata) []string {
	if staticPlug(d) != "" {
		return nil
	}
	if m == nil {
		return []string{"port", "plug"}
	}
	if p, ok := m.plug(); ok {
		return []string{p.Name}
	}
	return nil
}

// staticPlug returns the parameter that sets one plug for all targets, or "".
func staticPlug(d config.FenceDevice) string {
	for _, name := range []string{"plug", "port"} {
		if _, ok := d.Params[name]; ok {
			return name
		}
	}
	return ""
}

// withPrompt completes ssh_options. They replace the agent's default, in which fence_virsh and fence_vbox start a shell
// with the prompt that they wait for. Options with -t are taken to start such a shell themselves.
func withPrompt(m *agentMetadata, options string) string {
	p, _ := m.param("ssh_options")
	if !strings.Contains(p.Default, "PS1=") || strings.Contains(options, "PS1=") || slices.Contains(strings.Fields(options), "-t") {
		return options
	}
	return options + " " + p.Default
}

// maskSecrets masks secrets in text.
func (r request) maskSecrets(text string) string {
	for _, s := range r.secrets {
		if len(s) >= 3 {
			text = strings.ReplaceAll(text, s, "***")
		}
	}
	return text
}

// agentTimeout returns the time limit for one call of a device's agent.
func agentTimeout(d config.FenceDevice) time.Duration {
	if d.Timeout > 0 {
		return d.Timeout
	}
	return 60 * time.Second
}

// call runs an action of a device's agent for a target, within the device's timeout. err is set if there is no exit
// code, and wraps errTimeout after a timeout. reason is the agent's error output.
//
// The agent runs once for each plug of the target. Agents accept a list, but fence_apc_snmp and its relatives then
// switch only the first plug, and report all as off. The result is the first failure. The status is exitOff only if
// all plugs are off.
func (p *Programs) call(ctx context.Context, d config.FenceDevice, action, target string) (exit int, reason string, err error) {
	answers, err := p.callEachPlug(ctx, d, action, target)
	if err != nil {
		return 0, "", err
	}
	last := answers[len(answers)-1]
	if last.exit == exitOff && action == "status" && slices.ContainsFunc(answers, plugAnswer.isOK) {
		return exitOK, "", nil
	}
	return last.exit, last.reason, nil
}

// plugAnswer is an agent's answer for one plug.
type plugAnswer struct {
	exit   int
	reason string // the agent's error output
}

func (a plugAnswer) isOK() bool  { return a.exit == exitOK }
func (a plugAnswer) isOff() bool { return a.exit == exitOff }

// callEachPlug is call with an answer for each plug, up to the first failure. There is at least one unless err is set.
func (p *Programs) callEachPlug(ctx context.Context, d config.FenceDevice, action, target string) (answers []plugAnswer, err error) {
	limit := agentTimeout(d)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, diag.Errorf("%w after %s", errTimeout, limit))
	defer cancel()
	path, err := p.find(d.Agent)
	if err != nil {
		return nil, err
	}
	// Call the agent even without metadata. Programs.Check reports why the metadata is missing.
	m, err := p.metadata(ctx, d.Agent)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for _, plug := range plugsOf(d, m, target) {
		d.Ports = map[string]string{target: plug}
		r, err := newRequest(d, m, action, target)
		if err != nil {
			return nil, err
		}
		out, err := p.Runner.Run(ctx, process.Command{Path: path, Stdin: r.text})
		if err != nil {
			return nil, err
		}
		answer := plugAnswer{exit: out.Exit, reason: r.maskSecrets(string(errorText(out)))}
		answers = append(answers, answer)
		if !answer.isOK() && (!answer.isOff() || action != "status") {
			break
		}
	}
	return answers, nil
}

// logPrefix matches the log prefix that many agents use.
var logPrefix = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+ (?:[A-Z]+: )?|[A-Z]+:root:)`)

// errorText returns the end of an agent's output in one line, without boilerplate.
func errorText(out process.Output) diag.Output {
	var kept []string
	for line := range strings.Lines(out.All) {
		line = logPrefix.ReplaceAllString(strings.TrimSpace(line), "")
		if line != "" && !strings.HasPrefix(line, "Please use '-h' for usage") && !slices.Contains(kept, line) {
			kept = append(kept, line)
		}
	}
	return process.Output{All: strings.Join(kept, "\n")}.Tail()
}
