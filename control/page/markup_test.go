package page

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"haven/cluster/api"
)

func FuzzFill(f *testing.F) {
	f.Add(`"><script>alert('%s')</script>`)
	f.Add("`<b>` &amp;")
	f.Fuzz(func(t *testing.T, text string) {
		withoutCode := strings.NewReplacer("<code>", "", "</code>", "").Replace(prose(text).html)
		for _, got := range []string{fill("%s %s", text, api.Output(text)).html, withoutCode} {
			if strings.ContainsAny(got, `<>"'`) {
				t.Errorf("%q has become %q", text, got)
			}
		}
	})
}

// Escaping is enough only between tags, and in a quoted attribute that is neither code nor the start of a URL.
func TestValuesStandWhereEscapingIsEnough(t *testing.T) {
	source, err := os.ReadFile("layout.go")
	if err != nil {
		t.Fatal(err)
	}
	harmless := regexp.MustCompile(` ((class|id|title|datetime|aria-label)="|href="\?)[^"]*"`)
	for _, tag := range regexp.MustCompile(`<[a-z%][^>]*>`).FindAllString(string(source), -1) {
		if strings.Contains(harmless.ReplaceAllString(tag, ""), "%") {
			t.Errorf("a value could become code in %s", tag)
		}
	}
}
