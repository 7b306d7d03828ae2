package api

import (
	"fmt"
	"strings"
)

// StrandedText is the warning of every command that would leave these groups without a node.
func StrandedText(groups []string) string {
	them := "them"
	if len(groups) == 1 {
		them = "it"
	}
	return fmt.Sprintf("No other node can run %s: this leaves %s without a node (haven status --why).",
		strings.Join(groups, ", "), them)
}
