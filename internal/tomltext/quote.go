package tomltext

import (
	"fmt"
	"strings"
)

// QuoteKey quotes a key if TOML requires it.
func QuoteKey(key string) string {
	for _, c := range []byte(key) {
		if !isBare(c) || c >= 0x80 {
			return Quote(key)
		}
	}
	if key == "" {
		return `""`
	}
	return key
}

// Quote writes a TOML basic string.
func Quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
