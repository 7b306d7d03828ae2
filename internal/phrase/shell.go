package phrase

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Shell returns a line that sh splits into exactly these words. It quotes only where it must, because people read
// the line.
func Shell(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		switch {
		case plainWord.MatchString(w) && (i > 0 || !strings.Contains(w, "=")): // a leading a=b would set a variable
			quoted[i] = w
		case strings.Contains(w, "'") && !strings.ContainsAny(w, "\"$`\\!"):
			quoted[i] = `"` + w + `"`
		default:
			quoted[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
