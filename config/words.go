package config

import "regexp"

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
