package peers

import (
	"testing"

	"haven/test/pinned"
)

func TestPinned(t *testing.T) {
	pinned.SkipWhileFormatsAreOpen(t)
	pinned.Kinds(t, "methods.txt", pinned.Constants(t, "Method"))
}
