package exec

import (
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
)

func TestLacks(t *testing.T) {
	for _, c := range []struct{ command, want string }{
		{"sleep 1000", ""},
		{"exec slepe 1000", "program slepe was not found on this node; looked in /usr/local/sbin:"},
		{"/bin/slepe 1000", "/bin/slepe was not found on this node"},
		{"cd /srv && ./run", ""},
		{"[ -e /x ] && sleep 1", ""},
		{"while :; do sleep 1; done", ""},
		{"X=1 nosuch", ""}, // only a shell can tell
		{"$RUN now", ""},
		{"'nosuch' now", ""},
		{"run () { sleep 1; }; run", ""},
	} {
		r := config.Resource{Name: "svc", Agent: "exec", Params: map[string]string{"command": c.command}}
		if got := agents.WhatIsMissing(t.Context(), &Agent{}, &agents.Call{Resource: r}); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.command, got, c.want)
		}
	}
	r := config.Resource{Name: "svc", Agent: "exec", Params: map[string]string{"command": "sleep 1", "user": "nobody-at-all"}}
	if got := agents.WhatIsMissing(t.Context(), &Agent{}, &agents.Call{Resource: r}); !strings.Contains(got, "user nobody-at-all was not found on this node") {
		t.Errorf("user: %q", got)
	}
}
