package page

import (
	"fmt"
	"html"
	"regexp"
	"strings"
)

// The page does not use html/template. A template can call any method by its name, so the linker would have to keep
// every exported method of havend: 3 MiB more of locked memory.

// markup is HTML in which all data is escaped.
type markup struct{ html string }

// pattern is HTML with a %s for each value, either between tags or inside a double-quoted attribute. Only a constant
// converts to a pattern implicitly, so the compiler refuses data in its place.
type pattern string

// fill puts values into a pattern. It escapes each that is not markup.
func fill(p pattern, values ...any) markup {
	escaped := make([]any, len(values))
	for i, value := range values {
		if m, ok := value.(markup); ok {
			escaped[i] = m.html
		} else {
			escaped[i] = html.EscapeString(fmt.Sprint(value))
		}
	}
	return markup{fmt.Sprintf(string(p), escaped...)}
}

// quotedCommand matches a command that a message has put in backticks.
var quotedCommand = regexp.MustCompile("`([^`\n]+)`")

// prose returns one of Haven's own messages with its commands as code.
func prose(text string) markup {
	return markup{quotedCommand.ReplaceAllString(html.EscapeString(text), "<code>$1</code>")}
}

// document is HTML that is being written.
type document struct{ html strings.Builder }

// add appends a pattern with its values; see fill.
func (d *document) add(p pattern, values ...any) { d.html.WriteString(fill(p, values...).html) }

// addOptional is add for one value. It appends nothing if that is empty.
func (d *document) addOptional(p pattern, value any) {
	if m := fill("%s", value); m.html != "" {
		d.add(p, m)
	}
}
