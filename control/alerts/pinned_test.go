package alerts

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/test/repository/pinned"
)

// What programs and webhooks get.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"event": Event{}})
	s := sender{Cluster: "office", Node: "n2", Alert: "ops"}
	e := Event{Kind: config.AlertNode, What: "lost", Level: config.AlertWarn, Group: "web", Resource: "nginx", Node: "n1", By: "alice",
		Text: "web/nginx, alice", At: time.Date(2026, 12, 27, 10, 0, 0, 0, time.UTC), Fields: map[string]string{"from": "n1"}}
	lines := slices.Concat(e.environment(s),
		pinned.Flatten(t, "stdin", json.RawMessage(e.jsonLine(s))), pinned.Flatten(t, "webhook", json.RawMessage((&webhook{sender: s}).body(e))))
	// The wording of texts for people is not promised.
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, e.title(s)) })
	pinned.Lines(t, "delivered.txt", lines)
}
