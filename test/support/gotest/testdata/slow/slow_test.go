package slow

import (
	"testing"

	"haven/test/support/machine"
)

func TestQuick(t *testing.T) {}
func TestSlow(t *testing.T)  { machine.Slow(t) }
