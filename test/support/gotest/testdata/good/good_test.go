package good

import (
	"testing"

	"haven/test/support/machine"
)

func TestPasses(t *testing.T)    { t.Log("not shown") }
func TestElsewhere(t *testing.T) { t.Skip("only on Sundays") }
func TestLacks(t *testing.T)     { machine.Need(t, "no-such-program") }
