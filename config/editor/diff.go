package editor

import (
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"haven/config"
	"haven/config/redact"
	"haven/internal/tomltext"
)

// headerEnd cannot occur in TOML.
const headerEnd = "\x00"

// ChangedLines returns the lines that differ between two texts, each after "- " or "+ ", below the headers of their tables.
// It hides the secrets of c, and whatever looks like one.
func ChangedLines(before, after string, c *config.Cluster) (lines []string) {
	censor := redact.Censor(c)
	shownHeader := ""
	for change := range strings.Lines(string(diff.Diff("", withHeaders(before), "", withHeaders(after)))) {
		sign := change[0]
		header, line, isLine := strings.Cut(strings.TrimSuffix(change[1:], "\n"), headerEnd)
		if !isLine || sign == ' ' || line == "" {
			continue
		}
		if header != shownHeader && !strings.Contains(line, header) {
			lines = append(lines, "  "+header)
		}
		shownHeader = header
		lines = append(lines, string(sign)+" "+redact.MaskLine(censor(line)))
	}
	return lines
}

// withHeaders puts the header of its table before each line, so that equal lines of different tables differ.
func withHeaders(text string) (marked []byte) {
	headers := slices.DeleteFunc(tomltext.Scan(text), func(e tomltext.Entry) bool { return !e.Header })
	header := ""
	end := 0
	for line := range strings.Lines(text) {
		end += len(line)
		if len(headers) > 0 && headers[0].Key.Begin < end {
			header = text[headers[0].Key.Begin:headers[0].Key.End]
			headers = headers[1:]
		}
		marked = append(marked, header+headerEnd+strings.TrimRight(line, "\r\n")+"\n"...)
	}
	return marked
}
