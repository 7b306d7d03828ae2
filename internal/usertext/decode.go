// Package usertext turns the bytes of a file that a person has saved into text, and names the characters in a text that
// are not what they look like.
package usertext

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text of a file. A byte order mark selects UTF-8 or UTF-16, and is removed. Without one, the bytes
// stay as they are: a password or a comment may be in any encoding, and a guess could change its meaning.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // these decoders accept all bytes
	return text
}
