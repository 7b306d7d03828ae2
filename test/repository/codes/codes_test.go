package codes

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	_ "haven/cmd/haven/root"
	_ "haven/cmd/havend/daemon"
	"haven/internal/phrase"
	"haven/problem"
)

var update = flag.Bool("update", false, "rewrite the page")

//go:embed introduction.txt
var introduction string

const (
	page   = "../../../docs/reference/problems.md"
	notice = "<!-- Generated from test/repository/codes/introduction.txt and the calls of problem.Declare: go test ./test/repository/codes -update -->"
	width  = 120
)

func TestPageListsEveryCode(t *testing.T) {
	var want strings.Builder
	want.WriteString(notice + "\n\n" + introduction)
	for _, code := range problem.Codes() {
		want.WriteString(entryOf(code))
	}

	if *update {
		if err := os.WriteFile(page, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want.String() {
		t.Errorf("%s is out of date: run go test ./test/repository/codes -update", page)
	}
}

func TestEveryCodeHasMeaningAndAdvice(t *testing.T) {
	for _, code := range problem.Codes() {
		kind := code.Kind()
		if !strings.HasSuffix(kind.Meaning, ".") || !strings.HasSuffix(kind.Advice, ".") {
			t.Errorf("the declaration of %s needs a Meaning and an Advice in whole sentences", code)
		}
	}
}

// entryOf returns the section about a code. With a heading of its own, a code has an anchor and is a search result.
func entryOf(code problem.Code) string {
	kind := code.Kind()
	description := kind.Meaning
	if kind.EndangersFailover {
		description += " This problem endangers a failover."
	}
	if kind.Delay != 0 {
		description += " Haven sends the alert " + describeDelay(kind.Delay) + "."
	}
	return fmt.Sprintf("\n### %s\n\n%s\n\n%s\n", code, wrap(description), wrap("**What to do:** "+kind.Advice))
}

func describeDelay(delay time.Duration) string {
	switch {
	case delay == problem.AtOnce:
		return "immediately"
	case delay%time.Hour == 0:
		return "after " + phrase.Count(int(delay/time.Hour), "hour")
	case delay%time.Minute == 0:
		return "after " + phrase.Count(int(delay/time.Minute), "minute")
	}
	return "after " + phrase.Count(int(delay/time.Second), "second")
}

// wordPattern matches what stays on one line: a word, a span of code or a link, each with its punctuation.
var wordPattern = regexp.MustCompile("(?:`[^`]*`|\\[[^]]*\\]|\\S)+")

// wrap breaks a paragraph into lines of at most width characters.
func wrap(paragraph string) string {
	var lines []string
	for _, word := range wordPattern.FindAllString(paragraph, -1) {
		last := len(lines) - 1
		if last >= 0 && utf8.RuneCountInString(lines[last]+" "+word) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}
