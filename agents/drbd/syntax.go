package drbd

import (
	"regexp"
	"strings"
)

// drbdadm dump and drbdsetup show print the syntax of drbd.conf(5). This file only splits such text into statements.
// Whether a configuration is valid is for drbdadm to say.

// statement is words up to a semicolon, or up to a block.
type statement struct {
	words []string
	block []statement
	// begin and end are the offsets of its first byte, and of the byte after its semicolon or closing brace.
	begin, end int
}

func (s *statement) word(i int) string {
	if i < len(s.words) {
		return s.words[i]
	}
	return ""
}

// token is a word, or one of { } ;
type token struct {
	text   string
	quoted bool
	offset int // in the text
}

func (t token) is(mark string) bool { return !t.quoted && t.text == mark }

var (
	// tokenPattern matches a comment, a quoted string, a mark or a word.
	tokenPattern  = regexp.MustCompile(`#.*|"(?:[^"\\]|\\(?s:.))*"|[{};]|[^\s{};#"]+`)
	escapePattern = regexp.MustCompile(`\\(.)`)
)

func tokenize(text string) []token {
	var all []token
	for _, at := range tokenPattern.FindAllStringIndex(text, -1) {
		match := text[at[0]:at[1]]
		switch match[0] {
		case '#':
		case '"':
			all = append(all, token{text: escapePattern.ReplaceAllString(match[1:len(match)-1], "$1"), quoted: true, offset: at[0]})
		default:
			all = append(all, token{text: match, offset: at[0]})
		}
	}
	return all
}

// maxDepth limits the nesting of blocks.
const maxDepth = 16

// parseStatements splits text into statements. It returns none if the braces or semicolons do not match.
func parseStatements(text string) []statement {
	open := []statement{{}} // the whole text, and the blocks that have not ended yet
	var words []string
	var begin int
	for _, t := range tokenize(text) {
		last := len(open) - 1
		if len(words) == 0 {
			begin = t.offset
		}
		switch {
		case t.is("{") && last == maxDepth, t.is("}") && (last == 0 || len(words) > 0):
			return nil
		case t.is("{"):
			open = append(open, statement{words: words, block: []statement{}, begin: begin})
			words = nil
		case t.is("}"):
			open[last].end = t.offset + 1
			open[last-1].block = append(open[last-1].block, open[last])
			open = open[:last]
		case !t.is(";"):
			words = append(words, t.text)
		case len(words) > 0:
			open[last].block = append(open[last].block, statement{words: words, begin: begin, end: t.offset + 1})
			words = nil
		}
	}
	if len(open) > 1 || len(words) > 0 {
		return nil
	}
	return open[0].block
}

// findOption returns the value of key among the statements of a block, or "". A flag has the value "yes".
func findOption(block []statement, key string) string {
	for _, s := range block {
		switch {
		case s.word(0) != key:
		case len(s.words) == 1:
			return "yes"
		default:
			return strings.Join(s.words[1:], " ")
		}
	}
	return ""
}
