package doctor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
)

func TestReportHasTheEndsOfALimitedNumberOfLogs(t *testing.T) {
	log := filepath.Join(t.TempDir(), "worker.log")
	text := "password: " + strings.Repeat("CANARY", agents.MaxLogSize) + "\nthe last line\n"
	if err := os.WriteFile(log, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	worker := []config.Resource{{Name: "worker", Agent: "exec", Params: map[string]string{"command": "true", "log": log}}}
	c := &config.Cluster{Groups: []config.Group{{Name: "elsewhere", Nodes: []string{"n2"}, Resources: worker}}}
	for i := range maxServiceLogs + 1 {
		c.Groups = append(c.Groups, config.Group{Name: fmt.Sprint("jobs/", i), Nodes: []string{"n1"}, Resources: worker})
	}
	m := &Machine{Node: "n1", Cluster: c, Run: func(context.Context, string, ...string) (string, bool) { return "", false }}
	m.UseAgents(standard.New(standard.Options{}))

	files := map[string]string{}
	collectServiceLogs(t.Context(), m, files)
	if got := files["services/jobs_0+worker.log"]; got != "the last line\n" {
		t.Errorf("the log has %d bytes, and begins with %.20q", len(got), got)
	}
	if got := files["services/omitted.txt"]; !strings.HasSuffix(got, fmt.Sprintf(":\njobs_%d+worker\n", maxServiceLogs)) {
		t.Errorf("the list of omissions is %q", got)
	}
}
