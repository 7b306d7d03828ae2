package redact

import (
	"regexp"
	"strings"
)

// IsSecretKey reports whether the value of a key or parameter is a secret. The path of a file or program
// that supplies a secret is not one.
func IsSecretKey(key string) bool {
	return secretKeyPattern.MatchString(key) && !isPathKey(key)
}

// isPathKey reports whether a key has the path of a file that holds a secret, or of a program that prints a secret.
func isPathKey(key string) bool {
	return strings.HasSuffix(key, "_file") || strings.HasSuffix(key, "_script")
}

// The words that mark a key, parameter, option or variable as secret. Every pattern of this package is built
// from them, and ignores case.
const (
	// passwordWords announce a secret even in a sentence, as in "password: x".
	passwordWords = `passw(?:d|ord)?|passphrase|secret|token|(?:api|access|secret)[_-]?key`
	// secretWords mark a secret as part of a name. "webhook: connection refused" contains none.
	secretWords = passwordWords + `|community|credential|webhook`
	// abbreviations count only at the end of a name: "passive" is harmless.
	abbreviations = `pass|[_-]pwd`
)

// secretKey matches the whole name of a key with a secret value. It does not match "bypass".
const secretKey = `[\w-]*(?:` + secretWords + `)[\w-]*|[\w-]*(?:\b|_)pass|[\w-]*[_-]pwd`

var secretKeyPattern = regexp.MustCompile(`(?i)` + secretWords + `|(?:` + secretKey + `)$`)
