// Package saved writes a text in the ways in which editors, shells and web pages leave it, for tests of readers.
package saved

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"unicode/utf16"
)

// Format says what may change in a text without changing its meaning. Line endings and the encoding always may.
type Format struct {
	Comment string // a whole line that is a comment; empty: the lines must stay as they are
	Spaces  string // each of these characters may indent a line that is indented, and may end any line
}

// Form returns a form of a clean text, which the seed determines. The lines keep their numbers.
func (f Format) Form(clean string, seed uint64) []byte {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }

	lines := strings.Split(strings.TrimSuffix(clean, "\n"), "\n")
	if f.Comment != "" {
		spaces := strings.Split(f.Spaces, "")
		for i, line := range lines {
			if content := strings.TrimLeft(line, " \t"); content != line {
				line = strings.Repeat(pick(spaces...), 1+random.IntN(4)) + content
			}
			lines[i] = line + pick("", pick(spaces...))
		}
		for range random.IntN(3) {
			lines = append(lines, pick("", f.Comment))
		}
	}
	newline := pick("\n", "\r\n")
	text := strings.Join(lines, newline) + pick("", newline)

	switch seed % 4 {
	case 1:
		return []byte("\ufeff" + text)
	case 2:
		return encodeUTF16(binary.LittleEndian, text)
	case 3:
		return encodeUTF16(binary.BigEndian, text)
	}
	return []byte(text)
}

// Each calls check with many forms of a clean text, and with a name for messages.
func (f Format) Each(clean string, check func(name string, content []byte)) {
	for seed := range uint64(24) {
		content := f.Form(clean, seed)
		check(fmt.Sprintf("seed %d, %.60q", seed, content), content)
	}
}

func encodeUTF16(order binary.AppendByteOrder, text string) (content []byte) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		content = order.AppendUint16(content, unit)
	}
	return content
}
