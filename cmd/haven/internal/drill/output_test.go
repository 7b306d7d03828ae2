package drill

import (
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestLimitOfAProbesOutput(t *testing.T) {
	capped.Run(t, func() {
		err := commandProber("echo refused; yes | head -c 20000000; exit 1").probe(t.Context())
		if err == nil || !strings.Contains(err.Error(), "refused") || len(err.Error()) > 2*maxProbeOutput {
			t.Errorf("%.200v", err)
		}
	})
}
