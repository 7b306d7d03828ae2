package privileged

import (
	"os"
	"testing"

	"haven/test/support/machine"
)

func needRoot(t *testing.T) {
	if os.Getenv("PRETEND_ROOT") == "" {
		machine.Skip(t, machine.Privilege, "needs root")
	}
}

func TestMount(t *testing.T)      { needRoot(t) }
func TestMountPoint(t *testing.T) {}

func TestCases(t *testing.T) {
	t.Run("anyone", func(t *testing.T) {})
	t.Run("only root (a|b) in /etc", needRoot)
}
