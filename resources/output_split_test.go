package resources_test

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources"
)

// message returns all that root sees of a result.
func message(r protocol.Result) string {
	return diag.Join(r.Reason, r.Output)
}

// Read-only users see a result's Reason. It must name the cause, and quote neither a program nor its arguments.
func TestReasonHasTheCauseAndNoOutput(t *testing.T) {
	b := newFixture(t)
	for cause, r := range map[string]config.Resource{
		"exit code 1":        b.script("fails", "echo CANARY; exit 1"),
		"the command exited": b.command("command", "echo CANARY; exit 1", "settle", "10s"),
	} {
		res := b.want(api.Failed, api.Start, r)
		if !strings.Contains(res.Reason, cause) || strings.Contains(res.Reason, "CANARY") || res.Output != "CANARY" {
			t.Errorf("%s: the reason is %q and the output %q", r.Name, res.Reason, res.Output)
		}
	}

	invalid := config.Resource{Name: "invalid", Agent: "exec", Args: []string{"/bin/true", "CANARY"}, Params: map[string]string{"command": "CANARY"}}
	if res := b.want(api.Unable, api.Start, invalid); res.Reason == "" || strings.Contains(res.Reason, "CANARY") {
		t.Errorf("an invalid definition: the reason is %q", res.Reason)
	}

	hook := diag.Of(resources.HookError(process.Output{Exit: 3, All: "CANARY\n"}, nil))
	if hook != (diag.Message{Cause: "exit code 3", Output: "CANARY"}) {
		t.Errorf("a hook: %#v", hook)
	}
}
