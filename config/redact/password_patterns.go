package redact

import (
	"regexp"
	"slices"
	"strings"
)

// The parts of passwordPatterns. They fit a shell's command, a group's line, and a list or string in TOML or JSON.
const (
	optionStart = `(?:^|[\s"'(]|::)`      // before an option
	separator   = `(?:\s+|::|",?\s*")`    // between two arguments
	bareValue   = `(?:[^\s"'\\]|\\[^"])+` // a value without quotes
	// A double quote before a blank, comma or bracket closes a string.
	quotedValue = `"[^\s",\]}](?:[^"\\]|\\.)*"|'[^']*'|\\"[^"]*\\"`
)

// passwordPattern matches the context that precedes a password, as group 1, and the password, as group 2.
type passwordPattern struct {
	*regexp.Regexp
	needs []string // every match contains one of these words, in any case
}

// passwordAfter returns the pattern for a value, quoted or not, that follows the context before.
func passwordAfter(needs []string, before, value string) passwordPattern {
	return passwordPattern{regexp.MustCompile(`(` + before + `)(` + quotedValue + `|` + value + `)`), needs}
}

// passwordOption matches an option that takes a password only in some programs. The name of a program may end in a
// pattern.
func passwordOption(option string, programs ...string) passwordPattern {
	var needs []string
	for _, program := range programs {
		prefix, _ := regexp.MustCompile(program).LiteralPrefix()
		needs = append(needs, prefix)
	}
	return passwordAfter(needs, `\b(?:`+strings.Join(programs, "|")+`)\b[^|;&\n]*?`+optionStart+option+separator+`?`, bareValue)
}

var allWordsAndAuth = slices.Concat(allWords, []string{"auth"})

// passwordPatterns match the usual ways to write a password into a command, a header or a message.
var passwordPatterns = []passwordPattern{
	passwordAfter([]string{"auth", "cookie", "key:", `key":`, "bearer"},
		`(?i:(?:authorization|cookie|x-[\w-]*(?:key|auth))"?:\s*"?(?:(?:basic|bearer|digest|token)\s+)?|\bbearer\s+)`, bareValue),
	// PGPASSWORD=x, --password=x, MYSQL_PWD=x; but not password_file=x
	passwordAfter(allWordsAndAuth, `(?i:(?:`+secretWords+`|`+abbreviations+`|[_-]auth)(?:[_-]?(?:key|id|\d+))?\s*=\s*)`, bareValue),
	// password: x, "token":"x"; but not /etc/secret: x
	passwordAfter(passwordList, `(?i:(?:^|[^\w/.-])[\w-]*(?:`+passwordWords+`)["']?:\s*)`, bareValue),
	passwordAfter(allWordsAndAuth, optionStart+`(?i:--?[\w-]*(?:`+secretWords+`|`+abbreviations+`|auth))`+separator, bareValue),
	passwordAfter([]string{"-p"}, optionStart+`-p`, `[^\s"'\\;,):](?:`+bareValue+`)?`),
	passwordAfter([]string{"-u"}, optionStart+`(?:-[uU]`+separator+`?|--user(?:=|`+separator+`))["']?[\w.@\\-]+[:%]`, bareValue),
	passwordOption(`-p`, `sshpass`, `mongo\w*`, `fence_\w+`),
	passwordOption(`-a`, `redis-cli`, `valkey-cli`),
	passwordOption(`-P`, `ipmitool`, `sqlcmd`, `mosquitto_\w+`),
	passwordOption(`-w`, `ldap[a-z]+`),
	passwordOption(`-[cAX]`, `snmp[a-z]+`),
	passwordAfter([]string{"identified"}, `(?i:\bidentified\s+by\s+)`, bareValue),
	{regexp.MustCompile(`(://[^/\s:@"]*:)([^/\s"]+)@`), []string{"://"}},
}

// patternsFor returns those of passwordPatterns that may match a text.
func patternsFor(text string) (patterns []passwordPattern) {
	lower := strings.ToLower(text)
	for _, p := range passwordPatterns {
		if containsAny(lower, p.needs) {
			patterns = append(patterns, p)
		}
	}
	return patterns
}

// HidePasswords replaces each password that can be recognised by its context, as in --password=x,
// by REMOVED. If in doubt it removes too much. See also Censor.
func HidePasswords(text string) string {
	for _, s := range patternsFor(text) {
		found := s.FindAllStringSubmatchIndex(text, -1)
		for _, match := range slices.Backward(found) {
			from, to := match[4], match[5]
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
