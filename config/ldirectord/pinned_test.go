package ldirectord

import (
	"testing"

	"haven/test/repository/pinned"
)

func TestPinned(t *testing.T) {
	var today []string
	for _, path := range pinned.Files(t, "*.cf") {
		f, err := Load(path, nil)
		if err != nil {
			t.Fatal(err)
		}
		today = append(today, pinned.Flatten(t, pinned.Name(path), f.Directors)...)
	}
	pinned.Lines(t, "meaning.txt", today)
}
