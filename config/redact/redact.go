// Package redact removes passwords and other secrets from text that is logged, displayed or sent elsewhere.
//
// [HidePasswords] and the stricter [Text] recognise secrets by their context. [Censor] and the stricter [Redactor]
// also remove the values that a configuration holds, wherever they occur. [MaskLine] is for excerpts of a file.
// These use the words in words.go. [Arguments] removes what the user's programs are given. All are safe for concurrent use.
package redact

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/tomltext"
)

// publicParams matches fence agent parameters that are not secret. Any other may be.
var publicParams = regexp.MustCompile(`(?i)^(action|cipher|delay|disable_timeout|filter|ip|ipaddr|ip_address|ipport|ipv[46]|lanplus|login|login_timeout|` +
	`method|plug|port|power_timeout|power_wait|privlvl|project|quiet|region|shell_timeout|ssh|ssl\w*|stonith_status_sleep|timeout|username|verbose|zone)$`)

// minSecretLength is the minimum length of a secret, in bytes. Shorter ones occur in ordinary words.
const minSecretLength = 4

// quotedString matches a quoted string in TOML or JSON.
const quotedString = `"(?:[^"\\]|\\.)*"`

var secretsAndLogins = slices.Concat(secretList, []string{"login", "username"})

// namedSecret matches password = "x", passwd=x, "token":"x", and login names.
var namedSecret = regexp.MustCompile(`(?i)([\w-]*(?:` + strings.Join(secretsAndLogins, "|") +
	`)[\w-]*)(["']?\s*[=:]\s*)(?:` + quotedString + `|'[^']*'|[^\s"',;}\]]+)`)

// contextPatterns find other secrets by their context, and give the replacement.
var contextPatterns = []struct {
	find  *regexp.Regexp
	put   string
	needs []string // every match contains one of these words
}{
	// Requests and expected replies of checks, and the mail login.
	{regexp.MustCompile(`(\b(?:send|expect|match|user)\s*=\s*)` + quotedString), `${1}"REMOVED"`, []string{"send", "expect", "match", "user"}},
	// Program arguments: command = ["/bin/x", "…"], command = "/bin/x …", exec::/bin/x::…
	{regexp.MustCompile(`(\b(?:command|exec|server_up|server_down|quorum_up|quorum_down|fallback|start|stop|standby|failed|shutdown)\s*=\s*\[` +
		quotedString + `,\s*)` + quotedString + `(?:,\s*` + quotedString + `)*`), `${1}"REMOVED"`, []string{`["`}},
	{regexp.MustCompile(`(\bcommand\s*=\s*"[^\s"]+\s)(?:[^"\\]|\\.)+`), `${1}REMOVED`, []string{"command"}},
	{regexp.MustCompile(`(\bexec::[^\s":]+::)[^\s"]+`), `${1}REMOVED`, []string{"exec::"}},
}

const removed = "REMOVED"

// Redactor returns a function that redacts this configuration's secrets from a text, and anything
// else that looks like a secret. Redacted output of Format is still a readable haven.toml. c may
// be nil.
func Redactor(c *config.Cluster) func(string) string {
	known := newReplacer(c, true)
	return func(text string) string { return Text(known.Replace(text)) }
}

// Censor returns a function that removes this configuration's passwords from a message, and any
// others that HidePasswords finds. It leaves more than Redactor, because the message must still
// be useful for troubleshooting. It reads the password files. c may be nil.
func Censor(c *config.Cluster) func(string) string {
	known := newReplacer(c, false)
	return func(text string) string { return HidePasswords(known.Replace(text)) }
}

// newReplacer replaces the secrets of c, which may be nil.
func newReplacer(c *config.Cluster, allFenceParams bool) *strings.Replacer {
	if c == nil {
		return replacerOf(nil)
	}
	return replacerOf(collectSecrets(c, allFenceParams))
}

// replacerOf replaces the secrets, both as they are and as escaped in TOML, and the longest first. It leaves those that
// are shorter than minSecretLength.
func replacerOf(secrets []string) *strings.Replacer {
	secrets = slices.DeleteFunc(secrets, func(s string) bool { return len(s) < minSecretLength })
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) })
	var words []string
	for _, s := range slices.Compact(secrets) {
		quoted := tomltext.Quote(s)
		words = append(words, quoted[1:len(quoted)-1], removed, s, removed)
	}
	return strings.NewReplacer(words...)
}

// Value returns the value of a key or parameter without its passwords.
func Value(key, value string) string {
	if IsSecretKey(key) {
		return removed
	}
	return HidePasswords(value)
}

// Text removes anything that looks like a secret from a text.
func Text(text string) string {
	for _, p := range contextPatterns {
		if containsAny(text, p.needs) {
			text = p.find.ReplaceAllString(text, p.put)
		}
	}
	text = HidePasswords(text)
	if !containsAny(strings.ToLower(text), secretsAndLogins) {
		return text
	}
	return namedSecret.ReplaceAllStringFunc(text, func(found string) string {
		m := namedSecret.FindStringSubmatch(found)
		if isPathKey(m[1]) {
			return found
		}
		if strings.HasSuffix(found, `"`) {
			return m[1] + m[2] + `"` + removed + `"`
		}
		return m[1] + m[2] + removed
	})
}

// collectSecrets returns the values that must not leave the cluster: passwords, also those in commands, and the contents
// of the password files on this machine. allFenceParams adds the fence agent parameters not known to be harmless.
func collectSecrets(c *config.Cluster, allFenceParams bool) []string {
	found := secretsInJSON("", decodedJSON(c))
	for _, d := range c.Fencing {
		for k, v := range d.Params {
			if allFenceParams && !publicParams.MatchString(k) && !isPathKey(k) {
				found = append(found, v)
			}
		}
	}
	return found
}

// decodedJSON returns a configuration as maps, lists and strings, so that a search also finds keys that are added later.
func decodedJSON(c *config.Cluster) (decoded any) {
	b, err := json.Marshal(c)
	if err != nil {
		panic("config: a Cluster is always marshallable: " + err.Error())
	}
	_ = json.Unmarshal(b, &decoded) // the JSON has just been written
	return decoded
}

// secretsInJSON returns the secrets anywhere in the decoded JSON value of a key.
func secretsInJSON(key string, value any) []string {
	var found []string
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			found = append(found, secretsInJSON(name, member)...)
		}
	case []any:
		var words []string
		for _, element := range value {
			found = append(found, secretsInJSON(key, element)...)
			if word, ok := element.(string); ok {
				words = append(words, word)
			}
		}
		found = append(found, findPasswords(strings.Join(words, " "))...)
	case string:
		found = secretsIn(key, value)
	}
	return found
}

// HasSecretFiles reports whether Censor reads files, so that its result may change without the configuration.
func HasSecretFiles(c *config.Cluster) bool {
	b, err := json.Marshal(c)
	return err != nil || strings.Contains(string(b), `_file":`)
}

// secretsIn returns the secrets in the value of a key, or in the file that the value names.
func secretsIn(key, value string) []string {
	switch {
	case strings.HasSuffix(key, "_file"):
		if text, err := config.ReadSecret(value); err == nil {
			return []string{text}
		}
		return nil
	case isPathKey(key):
		return nil
	case IsSecretKey(key):
		return []string{value}
	}
	found := findPasswords(value)
	// A parameter in a line: mysql::password=…
	if k, v, ok := strings.Cut(value, "="); ok && IsSecretKey(k) && !strings.ContainsAny(k, " \t") {
		found = append(found, v)
	}
	return found
}
