package configure

import (
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/problem"
)

func TestApplySaysHowLong(t *testing.T) {
	var out strings.Builder
	var a control.Applied
	a.Changes = []api.Transition{{What: "move", Text: "web goes from n2 to n1", Within: 40 * time.Second}}
	printEffects(&cli.Env{Out: &out}, a, false)
	if want := "  web goes from n2 to n1; the stop and the start take at most 40s, according to their timeouts\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s", &out)
	}
}

func TestRiskEndsWithQuestion(t *testing.T) {
	a := control.Applied{MissingDependencies: problem.List{agents.Lack("web", "n1", "did you mean nginx?")},
		Changes: []api.Transition{{Group: "web", What: "restart", From: "n2"}}}
	if got := risks("haven.toml", a); len(got) != 1 || !strings.HasSuffix(got[0], "nginx?") {
		t.Errorf("got %q", got)
	}
}
