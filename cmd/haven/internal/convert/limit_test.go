package convert

import (
	"strings"
	"testing"

	"haven/cmd/haven/internal/cli"
	"haven/test/support/capped"
)

func TestLimitOfACIB(t *testing.T) {
	capped.Run(t, func() {
		if _, err := readPacemakerFile(&cli.Env{}, "/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 67108864 bytes") {
			t.Errorf("an endless file: %v", err)
		}
	})
}
