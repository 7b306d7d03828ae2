package usertext

import "strings"

// OddLineEnding names a character within a line that editors show as the end of a line, or returns "".
func OddLineEnding(line string) string {
	line = strings.TrimSpace(line)
	switch {
	case strings.Contains(line, "\r"):
		return "a carriage return without a line feed"
	case strings.ContainsAny(line, "\u0085\u2028\u2029"):
		return "a Unicode line separator"
	}
	return ""
}
