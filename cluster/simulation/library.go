package simulation

import (
	"fmt"
	"os"
	"path/filepath"
)

// Differ plays the transcripts that match a pattern of filepath.Glob, and returns
// the names of those whose output differs or that break a rule.
func Differ(pattern string) (differ []string, err error) {
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil, fmt.Errorf("list transcripts %s: %w", pattern, err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("there is no transcript %s", pattern)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read transcript: %w", err)
		}
		if got, w := Play(string(text), Options{}); got != string(text) || w.Broken() != nil {
			differ = append(differ, filepath.Base(file))
		}
	}
	return differ, nil
}
