package config

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// The parts of passwordPatterns. They fit a shell's command, a group's line, and a list or string in TOML or JSON.
const (
	begins    = `(?:^|[\s"'(]|::)`      // before an option
	separator = `(?:\s+|::|",?\s*")`    // between two arguments
	bare      = `(?:[^\s"'\\]|\\[^"])+` // a value without quotes
	// A double quote before a blank, comma or bracket closes a string.
	inQuotes = `"[^\s",\]}](?:[^"\\]|\\.)*"|'[^']*'|\\"[^"]*\\"`
)

// spelling matches the context that precedes a password, as group 1, and the password, as group 2.
func spelling(before, value string) *regexp.Regexp {
	return regexp.MustCompile(`(` + before + `)(` + inQuotes + `|` + value + `)`)
}

// optionOf matches an option that takes a password only in some programs.
func optionOf(programs, option string) *regexp.Regexp {
	return spelling(`\b(?:`+programs+`)\b[^|;&\n]*?`+begins+option+separator+`?`, bare)
}

// spellings match the usual ways to write a password into a command, a header or a message.
// A new pattern may need a case in patternsFor.
var spellings = []*regexp.Regexp{
	spelling(`(?i:(?:authorization|cookie|x-[\w-]*(?:key|auth))"?:\s*"?(?:(?:basic|bearer|digest|token)\s+)?|\bbearer\s+)`, bare),
	// PGPASSWORD=x, --password=x, MYSQL_PWD=x; but not password_file=x
	spelling(`(?i:(?:`+secretWords+`|`+abbreviations+`|[_-]auth)(?:[_-]?(?:key|id|\d+))?\s*=\s*)`, bare),
	// password: x, "token":"x"; but not /etc/secret: x
	spelling(`(?i:(?:^|[^\w/.-])[\w-]*(?:`+passwordWords+`)["']?:\s*)`, bare),
	spelling(begins+`(?i:--?[\w-]*(?:`+secretWords+`|`+abbreviations+`|auth))`+separator, bare),
	spelling(begins+`-p`, `[^\s"'\\;,):](?:`+bare+`)?`),
	spelling(begins+`(?:-[uU]`+separator+`?|--user(?:=|`+separator+`))["']?[\w.@\\-]+[:%]`, bare),
	optionOf(`sshpass|mongo\w*|fence_\w+`, `-p`),
	optionOf(`redis-cli|valkey-cli`, `-a`),
	optionOf(`ipmitool|sqlcmd|mosquitto_\w+`, `-P`),
	optionOf(`ldap[a-z]+`, `-w`),
	optionOf(`snmp[a-z]+`, `-[cAX]`),
	spelling(`(?i:\bidentified\s+by\s+)`, bare),
	regexp.MustCompile(`(://[^/\s:@"]*:)([^/\s"]+)@`),
}

// spellingsIn returns passwordPatterns, or nil if a quick scan shows that none can match. That is true of
// most texts, and matters because the regular expressions are slow with thousands of groups.
func spellingsIn(text string) []*regexp.Regexp {
	lower := strings.ToLower(text)
	for i := range len(lower) {
		c := lower[i]
		if c >= utf8.RuneSelf || c == '=' {
			return spellings
		}
		// A dash inside a word starts no option. x is not listed because of headers such as X-Auth.
		if c == '-' && (i == 0 || strings.IndexByte("abcdefghijklmnopqrstuvwyz0123456789", lower[i-1]) < 0) {
			return spellings
		}
	}
	for _, word := range []string{"://", "authorization", "cookie", "bearer", "identified"} {
		if strings.Contains(lower, word) {
			return spellings
		}
	}
	if strings.Contains(lower, ":") && passwordWord.MatchString(lower) {
		return spellings
	}
	return nil
}

var passwordWord = regexp.MustCompile(passwordWords)

// HidePasswords replaces each password that can be recognised by its context, as in --password=x,
// by REMOVED. If in doubt it removes too much. See also Censor.
func HidePasswords(text string) string {
	for _, s := range spellingsIn(text) {
		found := s.FindAllStringSubmatchIndex(text, -1)
		for i := len(found) - 1; i >= 0; i-- {
			from, to := found[i][4], found[i][5]
			if text[from] == '"' { // TOML stays readable
				from, to = from+1, to-1
			}
			text = text[:from] + removed + text[to:]
		}
	}
	return text
}

// shortestSpelled is the minimum length in bytes of what spelledPasswords returns: -p5432 is a port.
const shortestSpelled = 6

// spelledPasswords returns the passwords in a command. Its program may repeat them in any wording.
func spelledPasswords(command string) (found []string) {
	for _, s := range spellingsIn(command) {
		for _, m := range s.FindAllStringSubmatch(command, -1) {
			if value := strings.Trim(m[2], `"';`); len(value) >= shortestSpelled {
				found = append(found, value)
			}
		}
	}
	return found
}
