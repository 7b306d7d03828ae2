package pages

import (
	"strings"
	"testing"
)

// wordBudget keeps the pages in docs from growing unnoticed. As for wc -w, a word is whatever stands between spaces.
// Only a maintainer raises it.
const wordBudget = 91_300

func TestWordBudget(t *testing.T) {
	words := 0
	for _, page := range All(t, root) {
		if strings.HasPrefix(page.Path, "docs/") {
			words += page.Words
		}
	}
	t.Logf("%d of %d words", words, wordBudget)
	if words > wordBudget {
		t.Errorf("docs has %d words, %d over the budget: merge pages, or replace a repetition by a link", words, words-wordBudget)
	}
}
