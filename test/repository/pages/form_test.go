package pages

import (
	"strings"
	"testing"
)

// The other tests find commands and configurations by the language of their blocks.
func TestBlocksNameTheirLanguage(t *testing.T) {
	for _, page := range All(t, root) {
		for _, block := range page.Blocks {
			if block.Language == "" {
				t.Errorf("%s:%d: the block names no language", page.Path, block.Line)
			}
		}
		for i, line := range page.Prose {
			if i > 0 && page.Prose[i-1].Text == "" && strings.HasPrefix(line.Text, "    ") {
				t.Errorf("%s:%d: an indented block; fence it, and name its language", page.Path, line.Number)
			}
		}
	}
}
