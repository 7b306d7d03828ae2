package database

import (
	"regexp"
	"sync"
)

// LazyRegexp returns a regular expression that is compiled at its first use, so that a daemon without a database does
// not pay for the compilation.
func LazyRegexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
