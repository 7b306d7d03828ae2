package placement

import (
	"os"
	"regexp"
	"testing"
)

// TestListedReasonsExclude: Excludes knows the reasons against a node, and no others. With one missing,
// ban and standby would not warn that a group has no node left.
func TestListedReasonsExclude(t *testing.T) {
	source, err := os.ReadFile("reason.go")
	if err != nil {
		t.Fatal(err)
	}
	against := 0
	for _, block := range regexp.MustCompile(`(?s)// Reasons (\w+) .*?\n\)`).FindAllSubmatch(source, -1) {
		want := string(block[1]) == "against"
		for _, code := range regexp.MustCompile(`ReasonCode = "(.*?)"`).FindAllSubmatch(block[0], -1) {
			if got := (Reason{Code: ReasonCode(code[1])}).Excludes(); got != want {
				t.Errorf("Excludes is %v for %s, which is one of the reasons %s …", got, code[1], block[1])
			} else if got {
				against++
			}
		}
	}
	if against == 0 {
		t.Error("found no reason against a node in reason.go")
	}
}
