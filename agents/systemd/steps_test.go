package systemd

import (
	"testing"

	"haven/agents"
)

func TestKindOfFailure(t *testing.T) {
	command := func(isOptional bool, status int32) [][]any {
		return [][]any{{"/bin/app", []string{"app"}, isOptional, 0, 0, 0, 0, 0, int32(1), status}}
	}
	for _, test := range []struct {
		properties map[string]any
		want       agents.FailureKind
	}{
		{map[string]any{"ExecStart": command(false, 1)}, agents.Exited},
		{map[string]any{"ExecStart": command(false, 127)}, agents.NotInstalled},
		{map[string]any{"ExecMainStatus": int32(203)}, agents.NotInstalled},
		{map[string]any{"ExecStart": command(false, 200)}, agents.NotExecuted},
		{map[string]any{"ExecStartPre": command(false, 1)}, agents.NotExecuted},
		{map[string]any{"ExecStartPre": command(true, 203), "ExecStart": command(false, 255)}, agents.Exited},
		{map[string]any{"ExecStartPre": command(false, 15), "Result": "timeout"}, agents.TimedOut},
		{map[string]any{"Result": "resources"}, agents.NotExecuted},
	} {
		if got := parseState(test.properties).failure(); got != test.want {
			t.Errorf("%v: got %d, want %d", test.properties, got, test.want)
		}
	}
}
