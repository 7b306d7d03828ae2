package haventoml

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSampleDigests pins the digest of every sample. Nodes compare digests, so the same
// file must keep its digest across versions. Edit the list only when a sample changes.
func TestSampleDigests(t *testing.T) {
	examples, err := filepath.Glob("../../etc/examples/*/haven.toml")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, path := range append(examples, "../../etc/haven.toml") {
		l, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(&got, l.Digest, strings.TrimPrefix(path, "../../"))
	}
	want, err := os.ReadFile("testdata/digests.txt")
	if err != nil || got.String() != string(want) {
		t.Errorf("the digests differ from testdata/digests.txt (%v):\n%s", err, &got)
	}
}
