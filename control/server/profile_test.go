package server_test

import (
	"testing"
	"time"

	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

func TestProfiles(t *testing.T) {
	c := dial(t, controltest.Serve(t, controltest.New(healthy()), server.NewJournal(10)))
	for _, kind := range control.ProfileKinds {
		if b, err := c.Profile(t.Context(), kind, time.Millisecond); err != nil || len(b) == 0 {
			t.Errorf("%s: %d bytes, %v", kind, len(b), err)
		}
	}
	_, err := c.Profile(t.Context(), "mood", time.Second)
	wantError(t, err, 105, "mood")
	_, err = c.Profile(t.Context(), "cpu", time.Hour)
	wantError(t, err, 64, "5m")
}
