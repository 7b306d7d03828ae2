package cluster_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"haven/test/core/simulation"
	"haven/test/support/machine"
)

// The scripts that print a command for a group are played again, with names that a shell would take apart, and with the
// advice of the status after each wait.
func TestCommandsQuoteNames(t *testing.T) {
	machine.Slow(t)
	const suffix = "&d;id"
	var (
		name     = regexp.MustCompile(`\b(web|db)\b`)
		wait     = regexp.MustCompile(`(?m)^run .*`)
		command  = regexp.MustCompile(`haven (resource|database) [a-z]+ (web|db)\b`)
		unquoted = regexp.MustCompile(`haven( [a-z-]+)* (web|db)` + suffix)
	)
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	quoted := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !command.Match(text) {
			continue
		}
		script := wait.ReplaceAllString(name.ReplaceAllString(string(text), "${1}"+suffix), "$0\nadvice n1")
		transcript, _ := simulation.Play(script, simulation.Options{Codec: 5, MaxWriteBurst: simulation.ScriptWriteBurst})
		for line := range strings.Lines(transcript) {
			if !strings.HasPrefix(line, "#") && unquoted.MatchString(line) {
				t.Errorf("%s: a name is not quoted: %s", file, line)
			}
			quoted += strings.Count(line, suffix+"'")
		}
	}
	if quoted < 100 {
		t.Errorf("the scripts have printed only %d quoted names", quoted)
	}
}
