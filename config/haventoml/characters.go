package haventoml

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"haven/config"
	"haven/internal/usertext"
	"haven/problem"
)

// CheckEncoding returns a problem.List unless a text is UTF-8, as TOML demands of comments too. name is the file's name
// for messages.
func CheckEncoding(name string, text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return invalidFile(problem.List{{
				File: name, Line: number,
				Headline: "the file is in another encoding than UTF-8",
				Fix:      "save the file as UTF-8",
			}})
		}
	}
	return nil
}

// oddLines finds the keys and strings that have odd characters. What a server is expected to answer may be any text.
func (d *document) oddLines() *config.OddLines {
	var odd config.OddLines
	for _, e := range d.entries {
		words := d.text[e.Key.Begin:e.Key.End]
		value := d.text[e.Value.Begin:e.Value.End]
		isString := strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'")
		if isString && words != "expect" && words != "match" {
			words += strings.ReplaceAll(value, "\r\n", "\n")
		}
		if usertext.OddCharacters(words) != "" { // finding the place takes longer
			odd.Check(d.place(e.Key), words)
		}
	}
	return &odd
}

// annotateSyntaxErrors names the odd characters in the lines of these errors. The entries end before such a line.
func (d *document) annotateSyntaxErrors(errs problem.List) {
	var odd config.OddLines
	odd.CheckLineEndings(d.file, d.text)
	for _, p := range errs {
		uncommented, _, _ := strings.Cut(p.Excerpt, "#")
		odd.Check(p.Place, uncommented)
	}
	odd.Annotate(errs)
}
