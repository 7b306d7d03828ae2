package ldirectord

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const maxPattern = 4096

var (
	// dollarToken matches $, and everything in which a $ is literal: quoted text, an escape, a character class.
	dollarToken = regexp.MustCompile(`\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|\$`)
	multiline   = regexp.MustCompile(`\(\?[a-z]*m`)
)

// translatePattern translates receive, an unanchored Perl regular expression, to RE2. It returns a plain
// string as expect. RE2 refuses what it does not support, so only the end of the text needs a translation.
//
// If lines is set, each line of the reply is matched separately.
func translatePattern(perl string, lines bool) (expect, match string, err error) {
	if len(perl) > maxPattern {
		return "", "", fmt.Errorf("it is longer than %d bytes", maxPattern)
	}
	if regexp.QuoteMeta(perl) == perl {
		return perl, "", nil
	}
	if lines {
		perl = "(?m)" + perl
	}
	isMultiline := multiline.MatchString(perl)
	match = dollarToken.ReplaceAllStringFunc(perl, func(token string) string {
		if token == `\Z` || token == "$" && !isMultiline {
			return `(?:\n?\z)` // in Perl these anchors also match before a final newline
		}
		return token
	})
	if _, err := regexp.Compile(match); err != nil {
		return "", "", errors.New(strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	return "", match, nil
}
