package main

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"haven/cmd/haven/internal/clitest"
	"haven/config/haventoml"
	"haven/test/repository/pinned"
)

// Users have copied the examples of each release. Those files stay valid and mean the same, however etc/examples changes.
func TestPinnedExamples(t *testing.T) {
	if pinned.Writing() {
		writeExamples(t)
	}
	x := clitest.NewFixture(t, clitest.Office())
	var digests []string
	for _, path := range pinned.Files(t, "*.toml") {
		t.Run(pinned.Name(path), func(t *testing.T) { verifyExample(t, x, path) })
		loaded, err := haventoml.Parse(path, pinned.Read(t, path))
		if err != nil {
			t.Fatalf("%v\n%s", err, pinned.Advice)
		}
		digests = append(digests, pinned.Name(path)+" has the digest "+loaded.Digest)
	}
	pinned.Lines(t, "digests.txt", digests)
}

// writeExamples replaces this version's samples by the examples that no earlier version has.
func writeExamples(t *testing.T) {
	var earlier [][]byte
	for _, path := range pinned.Files(t, "*.toml") {
		if name := filepath.Base(path); path == pinned.CurrentFile(name) {
			pinned.Remove(t, name)
		} else {
			earlier = append(earlier, pinned.Read(t, path))
		}
	}
	for _, file := range exampleFiles(t) {
		text := pinned.Read(t, file)
		if !slices.ContainsFunc(earlier, func(sample []byte) bool { return bytes.Equal(sample, text) }) {
			pinned.Write(t, filepath.Base(filepath.Dir(file))+".toml", text)
		}
	}
}
