package daemon

import (
	"testing"

	"haven/agents/drbd/volume"
	"haven/membership/rotation"
	"haven/test/pinned"
)

// The calls between daemons.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"inspection": inspection{}, "findings": findings{},
		"rotate": rotation.Request{}, "rotated": rotation.Answer{},
		"volume": volume.Request{}, "volume-reply": volume.Reply{}})
	pinned.Kinds(t, "methods.txt", pinned.Constants(t, "method"))
}
