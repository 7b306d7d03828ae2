package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// CheckTranscripts plays the transcripts that match a pattern of filepath.Glob, and returns
// the names of those whose output differs or that break a rule. Those in which a core
// panics are returned separately. If rule is not empty, no other invariant is enforced, and
// only a violation of that one counts.
func CheckTranscripts(pattern, rule string) (differ, panicked []string, err error) {
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil, nil, fmt.Errorf("list transcripts %s: %w", pattern, err)
	}
	if len(files) == 0 {
		return nil, nil, fmt.Errorf("there is no transcript %s", pattern)
	}
	opts := Options{Codec: 16} // for speed; the tests of package cluster cover the codec
	if rule != "" {
		opts.Ignore = slices.DeleteFunc(slices.Clone(Invariants), func(other string) bool { return other == rule })
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, nil, fmt.Errorf("read transcript: %w", err)
		}
		got, w := Play(string(text), opts)
		switch {
		case w.Violation() != nil && w.Violation().Rule == "panic":
			panicked = append(panicked, filepath.Base(file))
		case rule != "" && (w.Violation() == nil || w.Violation().Rule != rule):
		case got != string(text) || w.Violation() != nil:
			differ = append(differ, filepath.Base(file))
		}
	}
	return differ, panicked, nil
}
