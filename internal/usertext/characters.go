package usertext

import (
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"haven/internal/phrase"
)

// maxNamed is how many characters of one text are named.
const maxNamed = 3

// OddCharacters names the characters in a text that are invisible, look like a part of some syntax, or result from
// another encoding, as in "the typographic dash – (U+2013)". It returns "" if there are none. Letters are never odd.
func OddCharacters(text string) string {
	var names []string
	for text != "" && len(names) < maxNamed {
		c, size := utf8.DecodeRuneInString(text)
		text = text[size:]
		name := nameIfOdd(c)
		if c == utf8.RuneError && size == 1 {
			name = "bytes that are not UTF-8"
		}
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return phrase.And(names)
}

func nameIfOdd(c rune) string {
	switch {
	case ' ' <= c && c <= '~', c == '\t', c == '\n':
		return ""
	case c == 0:
		return "null bytes, as in UTF-16 without a byte order mark"
	case unicode.IsControl(c):
		return fmt.Sprintf("the control character %U", c)
	case unicode.IsSpace(c):
		return fmt.Sprintf("the special space %U", c)
	case unicode.In(c, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point):
		return fmt.Sprintf("the invisible character %U", c)
	case unicode.Is(unicode.Quotation_Mark, c):
		return fmt.Sprintf("the typographic quote %c (%[1]U)", c)
	case unicode.Is(unicode.Dash, c):
		return fmt.Sprintf("the typographic dash %c (%[1]U)", c)
	case '！' <= c && c <= '～':
		return fmt.Sprintf("the full-width character %c (%[1]U)", c)
	}
	return ""
}
