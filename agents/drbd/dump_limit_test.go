package drbd

import (
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestLimitOfTheDump(t *testing.T) {
	capped.Run(t, func() {
		if text, err := readDump(strings.NewReader(strings.Repeat("#", maxDumpSize))); len(text) != maxDumpSize || err != nil {
			t.Errorf("at the limit: %d bytes, %v", len(text), err)
		}
		if text, err := readDump(strings.NewReader(strings.Repeat("#", maxDumpSize+1))); text != nil || err == nil {
			t.Errorf("beyond the limit: %d bytes, %v", len(text), err)
		}
	})
}
