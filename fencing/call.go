package fencing

import (
	"cmp"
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
		if strings.EqualFold(name, "action") || strings.EqualFold(name, "option") {
			continue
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

// targetPort returns the device's name for a target.
func targetPort(d config.FenceDevice, target string) string { return cmp.Or(d.Ports[target], target) }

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

// call runs a device's agent once, within its timeout. err is set if there is
// no exit code, and wraps errTimeout after a timeout. reason is the agent's
// error output.
func (p *Programs) call(ctx context.Context, d config.FenceDevice, action, target string) (exit int, reason string, err error) {
	limit := agentTimeout(d)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, diag.Errorf("%w after %s", errTimeout, limit))
	defer cancel()
	path, err := p.find(d.Agent)
	if err != nil {
		return 0, "", err
	}
	// Call the agent even without metadata. Programs.Check reports why the metadata is missing.
	m, err := p.metadata(ctx, d.Agent)
	if err != nil && ctx.Err() != nil {
		return 0, "", context.Cause(ctx)
	}
	r, err := newRequest(d, m, action, target)
	if err != nil {
		return 0, "", err
	}
	out, err := p.Runner.Run(ctx, process.Command{Path: path, Stdin: r.text})
	if err != nil {
		return 0, "", err
	}
	return out.Exit, r.maskSecrets(string(errorText(out))), nil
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
