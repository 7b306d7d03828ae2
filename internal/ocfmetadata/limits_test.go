package ocfmetadata

import (
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestLimitsOfMetadata(t *testing.T) {
	for inside, want := range map[string]string{
		strings.Repeat(" ", maxSize):  "exceed the limit",
		strings.Repeat("<a>", 80_000): "read meta-data",
		"<parameters>" + strings.Repeat(`<parameter name="x"/>`, maxEntries+1) + "</parameters>": "1001 parameters",
	} {
		capped.Run(t, func() {
			_, err := Parse([]byte("<resource-agent>" + inside + "</resource-agent>"))
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %.200v, want %q", err, want)
			}
		})
	}
}
