package simulation

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Differ plays the transcripts in a directory, shortest first, and returns
// those whose output differs or that break a rule. It stops after most of them;
// 0 means no limit.
func Differ(dir string, most int) (differ []string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil {
		return nil, fmt.Errorf("list transcripts in %s: %w", dir, err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("there are no transcripts in %s", dir)
	}
	texts := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read transcript: %w", err)
		}
		texts[file] = string(text)
	}
	slices.SortStableFunc(files, func(a, b string) int { return cmp.Compare(len(texts[a]), len(texts[b])) })
	for _, file := range files {
		if got, w := Play(texts[file], Options{}); got != texts[file] || w.Broken() != nil {
			differ = append(differ, filepath.Base(file))
		}
		if most > 0 && len(differ) == most {
			break
		}
	}
	return differ, nil
}
