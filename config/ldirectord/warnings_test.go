package ldirectord

import (
	"strings"
	"testing"
)

// TestTemplates: a mistake in a line of a template is put down to the template.
func TestTemplates(t *testing.T) {
	for word, text := range map[string]string{
		"{{ weight }}": "virtual=10.0.0.100:80\n    real=10.0.0.21:80 gate {{ weight }}\n",
		"<VIP>":        "virtual=<VIP>:80\n    real=10.0.0.21:80 gate\n",
	} {
		if _, err := Parse("ldirectord.cf", []byte(text), nil); err == nil ||
			!strings.Contains(err.Error(), "a template, in which "+word+" is a placeholder") {
			t.Errorf("%s: %v", word, err)
		}
	}
}
