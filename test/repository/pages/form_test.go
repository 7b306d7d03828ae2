package pages

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// unbreakable matches the lines that cannot be wrapped: a row, a heading, HTML, or a single link.
var unbreakable = regexp.MustCompile(`^\s*([|#<]|([*-] )?!?\[[^\]]*\]\(\S*\)\S?$)`)

func TestProseIsWrapped(t *testing.T) {
	for _, page := range All(t, root) {
		for _, line := range page.Prose {
			if n := utf8.RuneCountInString(line.Text); n > 120 && !unbreakable.MatchString(line.Text) {
				t.Errorf("%s:%d: %d columns; wrap at 120", page.Path, line.Number, n)
			}
		}
	}
}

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
