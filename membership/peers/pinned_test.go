package peers

import (
	"testing"

	"haven/test/repository/pinned"
)

func TestPinned(t *testing.T) {
	pinned.Kinds(t, "methods.txt", pinned.Constants(t, "Name"))
}
