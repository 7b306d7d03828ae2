package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const journalTimeout = 15 * time.Second

// LastMessages returns the last lines that were logged since a time by processes that have ended, oldest first. Call it inside
// a sandbox. It returns nothing if there is no journal.
//
// LastMessages does not ask for a unit, because journald often cannot tell the unit of a process that exits at once.
// Nor is a unit needed: the journal of a sandbox has no unrelated services.
func LastMessages(since time.Time) (lines []string) {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil // any journal files are the machine's
	}
	ctx, cancel := context.WithTimeout(context.Background(), journalTimeout)
	defer cancel()
	// If either command fails, some lines are missing.
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run()
	entries, _ := exec.CommandContext(ctx, "journalctl", "--output=json", "--reverse", "--lines=200",
		fmt.Sprintf("--since=@%d.%06d", since.Unix(), since.Nanosecond()/1000)).Output()

	for text := range strings.Lines(string(entries)) {
		var entry struct {
			PID     string `json:"_PID"`
			Message string `json:"MESSAGE"`
		}
		if json.Unmarshal([]byte(text), &entry) != nil {
			continue // the message is not text
		}
		if _, err := os.Stat("/proc/" + entry.PID); err != nil {
			lines = append(lines, entry.Message)
		}
	}
	slices.Reverse(lines)
	return lines
}
