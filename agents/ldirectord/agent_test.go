package ldirectord

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents/internal/agentstest"
	"haven/config"
)

// Without its program a check has every server down, which would show only after a takeover.
func TestVerifyLooksForPrograms(t *testing.T) {
	dir := t.TempDir()
	path, none := filepath.Join(dir, "www.cf"), filepath.Join(dir, "none")
	group := &config.Group{Name: "web", Resources: []config.Resource{{Name: "ldirectord", Agent: "ldirectord", Args: []string{path}}}}
	for _, c := range []struct {
		checktype, command string
		want               int
	}{{"external", none, 1}, {"external-perl", none, 1}, {"external", "/bin/true", 0}} {
		text := "quiescent=no\n"
		for port := 80; port < 82; port++ {
			text += fmt.Sprintf("virtual=10.0.0.100:%d\n    real=10.0.0.21:%[1]d gate\n    checktype=%s\n    checkcommand=%s\n", port, c.checktype, c.command)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, text := range agentstest.Warnings(t, &Agent{}, nil, group, 0) {
			if strings.Contains(text, "the check "+none+" was not found on this node") {
				found++
			}
		}
		if found != c.want {
			t.Errorf("%s %s: said %d times, want %d", c.checktype, c.command, found, c.want)
		}
	}
}
