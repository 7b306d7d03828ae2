package haventoml

import (
	"bytes"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"haven/problem"
	"haven/test/repository/pinned"
)

// A file means the same, with all its defaults, and has the same digest: nodes compare that.
func TestPinned(t *testing.T) {
	var today []string
	var texts []byte
	for _, path := range pinned.Files(t, "*.toml") {
		if pinned.Writing() && path == pinned.CurrentFile(filepath.Base(path)) {
			dropRefusedLines(t, path)
		}
		text := pinned.Read(t, path)
		l, err := Parse(path, text)
		if err != nil {
			t.Fatalf("%v\n%s", err, pinned.Advice)
		}
		texts = append(texts, text...)
		today = append(today, pinned.Flatten(t, pinned.Name(path), l.Cluster)...)
		today = append(today, pinned.Name(path)+" has the digest "+l.Digest, pinned.Name(path)+" has for a witness the digest "+l.Cluster.Public().Digest())
	}
	pinned.Lines(t, "meaning.txt", today)

	if !pinned.Writing() {
		return // a new key needs its sample only for the release
	}
	for _, key := range slices.Concat(clusterKeys.names(), quorumKeys.names(), nodeKeys.names(), groupKeys.names(), groupHookKeys.names(),
		resourceKeys.names(), deviceKeys.names(), watchdogKeys.names(), alertKeys.names(), directorKeys.names(), serverKeys.names(),
		idleKeys.names(), hookKeys.names(), checkKeys.names(), serviceCheckKeys.names()) {
		if !regexp.MustCompile(`\b` + key + ` = `).Match(texts) {
			t.Errorf("no sample has the key %s: write a .toml file with it into this version's folder", key)
		}
	}
}

// dropRefusedLines deletes the lines of a sample that have an error, such as a key that has been removed.
func dropRefusedLines(t *testing.T, path string) {
	text := pinned.Read(t, path)
	_, err := Parse(path, text)
	refused, _ := errors.AsType[problem.List](err)
	var kept []byte
	for i, line := range slices.Collect(bytes.Lines(text)) {
		if !slices.ContainsFunc(refused, func(p problem.Problem) bool { return p.Line == i+1 }) {
			kept = append(kept, line...)
		}
	}
	if _, stillWrong := Parse(path, kept); stillWrong != nil {
		t.Fatalf("%v\nedit this sample by hand: it is not enough to delete these lines", err)
	}
	pinned.Write(t, filepath.Base(path), kept)
}
