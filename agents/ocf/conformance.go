package ocf

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/ocfmetadata"
)

var _ agents.ConformanceChecker = (*Agent)(nil)

// CheckConformance checks the meta-data, and the exit codes that Haven tolerates or never sees.
func (a *Agent) CheckConformance(ctx context.Context, c *agents.Call, running bool) []string {
	var violations []string
	expect := func(action, what string, allowed ...exitCode) {
		result, text, err := a.run(ctx, c, action)
		if err != nil {
			violations = append(violations, err.Error())
		} else if !slices.Contains(allowed, result) {
			violations = append(violations, fmt.Sprintf("%s must exit with %d: %s", what, allowed[0], text))
		}
	}
	expect("validate-all", "validate-all", exitSuccess, exitUnimplemented)
	if running {
		expect("monitor", "the monitor of a running resource", exitSuccess, exitDegraded)
		return violations
	}
	expect("no-such-action", "an unknown action", exitUnimplemented)
	expect("stop", "the stop of a stopped resource", exitSuccess)

	m, err := a.tree.Metadata(ctx, a.Provider, a.Type)
	if err != nil {
		return append(violations, err.Error())
	}
	for _, name := range []string{"start", "stop", "monitor", "meta-data"} {
		if !slices.ContainsFunc(m.Actions, func(x ocfmetadata.Action) bool { return x.Name == name && x.Timeout > 0 }) {
			violations = append(violations, "its meta-data must list the action "+name+", with a timeout")
		}
	}
	return append(violations, a.checkExtensions(ctx, c, m)...)
}

// promptAnswer is how long an extension may take. Each start waits for diagnose.
const promptAnswer = time.Second

// checkExtensions checks the declaration of the extensions, and the answers to their actions.
func (a *Agent) checkExtensions(ctx context.Context, c *agents.Call, m *Metadata) (violations []string) {
	if word := m.unknownExtension(); word != "" {
		violations = append(violations, fmt.Sprintf("the extension %q is unknown: Haven has %s", word, strings.Join(agents.Extensions, ", ")))
	}
	for _, extension := range m.Extensions {
		ctx, cancel := context.WithTimeoutCause(ctx, promptAnswer, diag.New("it must answer within a second"))
		var err error
		switch extension {
		case agents.ExtensionDiagnose:
			_, err = a.askProblems(ctx, c)
		case agents.ExtensionCopyState:
			_, err = a.askCopyState(ctx, c)
		}
		cancel()
		if err != nil {
			violations = append(violations, fmt.Sprintf("the extension %q: %v", extension, err))
		}
	}
	return violations
}
