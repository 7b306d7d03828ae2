package redact

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// The parts of passwordPatterns. They fit a shell's command, a group's line, and a list or string in TOML or JSON.
const (
	optionStart = `(?:^|[\s"'(]|::)`      // before an option
	separator   = `(?:\s+|::|",?\s*")`    // between two arguments
	bareValue   = `(?:[^\s"'\\]|\\[^"])+` // a value without quotes
	// A double quote before a blank, comma or bracket closes a string.
	quotedValue = `"[^\s",\]}](?:[^"\\]|\\.)*"|'[^']*'|\\"[^"]*\\"`
)

// passwordAfter matches the context that precedes a password, as group 1, and the password, as group 2.
func passwordAfter(before, value string) *regexp.Regexp {
	return regexp.MustCompile(`(` + before + `)(` + quotedValue + `|` + value + `)`)
}

// passwordOption matches an option that takes a password only in some programs.
func passwordOption(programs, option string) *regexp.Regexp {
	return passwordAfter(`\b(?:`+programs+`)\b[^|;&\n]*?`+optionStart+option+separator+`?`, bareValue)
}

// passwordPatterns match the usual ways to write a password into a command, a header or a message.
// A new pattern may need a case in patternsFor.
var passwordPatterns = []*regexp.Regexp{
	passwordAfter(`(?i:(?:authorization|cookie|x-[\w-]*(?:key|auth))"?:\s*"?(?:(?:basic|bearer|digest|token)\s+)?|\bbearer\s+)`,
		bareValue),
	// PGPASSWORD=x, --password=x, MYSQL_PWD=x; but not password_file=x
	passwordAfter(`(?i:(?:`+secretWords+`|`+abbreviations+`|[_-]auth)(?:[_-]?(?:key|id|\d+))?\s*=\s*)`, bareValue),
	// password: x, "token":"x"; but not /etc/secret: x
	passwordAfter(`(?i:(?:^|[^\w/.-])[\w-]*(?:`+passwordWords+`)["']?:\s*)`, bareValue),
	passwordAfter(optionStart+`(?i:--?[\w-]*(?:`+secretWords+`|`+abbreviations+`|auth))`+separator, bareValue),
	passwordAfter(optionStart+`-p`, `[^\s"'\\;,):](?:`+bareValue+`)?`),
	passwordAfter(optionStart+`(?:-[uU]`+separator+`?|--user(?:=|`+separator+`))["']?[\w.@\\-]+[:%]`, bareValue),
	passwordOption(`sshpass|mongo\w*|fence_\w+`, `-p`),
	passwordOption(`redis-cli|valkey-cli`, `-a`),
	passwordOption(`ipmitool|sqlcmd|mosquitto_\w+`, `-P`),
	passwordOption(`ldap[a-z]+`, `-w`),
	passwordOption(`snmp[a-z]+`, `-[cAX]`),
	passwordAfter(`(?i:\bidentified\s+by\s+)`, bareValue),
	regexp.MustCompile(`(://[^/\s:@"]*:)([^/\s"]+)@`),
}

// patternsFor returns passwordPatterns, or nil if a quick scan shows that none can match. That is true of
// most texts, and matters because the regular expressions are slow with thousands of groups.
func patternsFor(text string) []*regexp.Regexp {
	lower := strings.ToLower(text)
	for i := range len(lower) {
		c := lower[i]
		if c >= utf8.RuneSelf || c == '=' {
			return passwordPatterns
		}
		// A dash inside a word starts no option. x is not listed because of headers such as X-Auth.
		if c == '-' && (i == 0 || strings.IndexByte("abcdefghijklmnopqrstuvwyz0123456789", lower[i-1]) < 0) {
			return passwordPatterns
		}
	}
	for _, word := range []string{"://", "authorization", "cookie", "bearer", "identified"} {
		if strings.Contains(lower, word) {
			return passwordPatterns
		}
	}
	if strings.Contains(lower, ":") && passwordWord.MatchString(lower) {
		return passwordPatterns
	}
	return nil
}

var passwordWord = regexp.MustCompile(passwordWords)

// HidePasswords replaces each password that can be recognised by its context, as in --password=x,
// by REMOVED. If in doubt it removes too much. See also Censor.
func HidePasswords(text string) string {
	for _, s := range patternsFor(text) {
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

// minPasswordLength is the minimum length in bytes of what findPasswords returns: -p5432 is a port.
const minPasswordLength = 6

// findPasswords returns the passwords in a command. The command's program may print the passwords in any wording.
func findPasswords(command string) (found []string) {
	for _, s := range patternsFor(command) {
		for _, m := range s.FindAllStringSubmatch(command, -1) {
			if value := strings.Trim(m[2], `"';`); len(value) >= minPasswordLength {
				found = append(found, value)
			}
		}
	}
	return found
}
