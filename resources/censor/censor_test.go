package censor

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"haven/agents/ipvs/director/status"
	"haven/cluster/protocol"
	"haven/cluster/unitstate"
	"haven/config"
)

func TestCensor(t *testing.T) {
	c := new(Censor)
	c.Configure(&config.Cluster{Fencing: []config.FenceDevice{{Params: map[string]string{"password": "CANARY"}}}})
	words := "CAN\x1b[0mARY is wrong\n\x1b]0; --password=CANARY2 " + strings.Repeat("x", 10*maxReason)
	var log bytes.Buffer
	slog.New(c.Wrap(slog.NewTextHandler(&log, nil))).WithGroup("g").With("reason", "CANARY").Warn("x -pCANARY", "error", errors.New(words))
	for _, shown := range []any{
		c.CleanEvent(protocol.UnitWatched{Status: unitstate.Status{Reason: words}}), c.CleanEvent(protocol.UnitStarted{Reason: words}),
		c.CleanEvent(protocol.UnitsExamined{Statuses: []unitstate.Status{{Reason: words}}}),
		c.CleanEvent(protocol.Result{Reason: words}), c.CleanEvent(protocol.Checked{Reason: words}), c.CleanEvent(protocol.Inspected{Missing: words}),
		c.CleanEvent(protocol.FenceResult{Reason: words}), c.CleanEvent(protocol.FenceHealth{Reason: words}),
		c.CleanDirectors([]status.Director{{Services: []status.Service{{Servers: []status.Server{{Reason: words}}}}}}),
		strings.TrimSpace(log.String()),
	} {
		text := fmt.Sprint(shown)
		if strings.Contains(text, "CAN") || strings.ContainsAny(text, "\x1b\n") || len(text) > 2*maxReason || !strings.Contains(text, "is wrong") {
			t.Errorf("%T: %.300q", shown, text)
		}
	}
}
