package daemon

import (
	"testing"

	"haven/agents/drbd/volume"
	"haven/cmd/havend/internal/configcheck"
	"haven/control/health"
	"haven/membership/rotation"
	"haven/test/repository/pinned"
)

// The calls between daemons.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"inspection": configcheck.Inspection{}, "findings": configcheck.Findings{},
		"rotate": rotation.Request{}, "rotated": rotation.Answer{},
		"volume": volume.Request{}, "volume-reply": volume.Reply{}, "incident": health.Incident{}})
}
