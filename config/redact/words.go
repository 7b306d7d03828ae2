package redact

import (
	"regexp"
	"slices"
	"strings"
)

// IsSecretKey reports whether the value of a key or parameter is a secret. The path of a file or program
// that supplies a secret is not one.
func IsSecretKey(key string) bool {
	return containsAny(strings.ToLower(key), allWords) && secretKeyPattern.MatchString(key) && !isPathKey(key)
}

// isPathKey reports whether a key has the path of a file that holds a secret, or of a program that prints a secret.
func isPathKey(key string) bool {
	return strings.HasSuffix(key, "_file") || strings.HasSuffix(key, "_script")
}

// The words that mark a key, parameter, option or variable as secret. Every pattern of this package is built
// from them, and ignores case.
var (
	// passwordList has the words that announce a secret even in a sentence, as in "password: x".
	passwordList = strings.Fields(`password passwd passw passphrase secret token
		apikey api_key api-key accesskey access_key access-key secretkey secret_key secret-key`)
	// secretList has the words that mark a secret as part of a name. "webhook: connection refused" contains none.
	secretList = slices.Concat(passwordList, []string{"community", "credential", "webhook"})
	// abbreviationList has those that count only at the end of a name: "passive" is harmless.
	abbreviationList = []string{"pass", "_pwd", "-pwd"}

	allWords = slices.Concat(secretList, abbreviationList)

	// The same lists as patterns.
	passwordWords = strings.Join(passwordList, "|")
	secretWords   = strings.Join(secretList, "|")
	abbreviations = strings.Join(abbreviationList, "|")
)

// containsAny reports whether a text contains one of the words. Regular expressions are slow with thousands of groups,
// so each is tried only on a text that has a word without which it cannot match.
func containsAny(text string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// secretKey matches the whole name of a key with a secret value. It does not match "bypass".
var secretKey = `[\w-]*(?:` + secretWords + `)[\w-]*|[\w-]*(?:\b|_)pass|[\w-]*[_-]pwd`

var secretKeyPattern = regexp.MustCompile(`(?i)` + secretWords + `|(?:` + secretKey + `)$`)
