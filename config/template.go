package config

import (
	"regexp"
	"strings"

	"haven/problem"
)

var placeholder = regexp.MustCompile(
	`\{\{.*?\}\}|\{%.*?%\}|\$\{\w+[:#%/^,+?-][^}]*\}|(?:^|[\s/"'=:])(?:<[A-Za-z_][\w -]*>|<%.*?%>|%+[A-Za-z_]\w*%+|@[A-Z_]\w*@|__[A-Z]\w*__)(?:$|[\s/"':])`)

// Placeholder returns the first word of a line that looks like a placeholder of an Ansible, Go,
// shell or hand-written template, such as {{ x }} or <NIC>, or "".
func Placeholder(line string) string {
	if !strings.ContainsAny(line, "{<%@") && !strings.Contains(line, "__") {
		return "" // every placeholder has one of these, and the pattern is slow
	}
	return strings.Trim(placeholder.FindString(line), " \t/\"'=:")
}

// AnnotateTemplates adds the likely cause to each problem whose line has a placeholder. It modifies ps.
func AnnotateTemplates(ps problem.List) {
	for i := range ps {
		uncommented, _, _ := strings.Cut(ps[i].Excerpt, " #")
		if word := Placeholder(uncommented); word != "" {
			ps[i].Headline += "; the file looks like a template, in which " + problem.Printable(word) + " is a placeholder"
		}
	}
}
