package heartbeat

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"haven/config"
)

// TestDocsListEveryDirective: the table of directives in docs/reference/compatibility.md matches Directives.
func TestDocsListEveryDirective(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, ok := bytes.Cut(text, []byte("\n### ha.cf\n"))
	if !ok {
		t.Fatal("the section about ha.cf is missing")
	}
	section, _, _ = bytes.Cut(section, []byte("\n#"))
	documented := map[string]config.Advice{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`.*`) \\| ([a-z ]+) \\|").FindAllSubmatch(section, -1) {
		for _, name := range regexp.MustCompile("`(\\w+)`").FindAllSubmatch(row[1], -1) {
			if _, twice := documented[string(name[1])]; twice {
				t.Errorf("%s is in the table twice", name[1])
			}
			documented[string(name[1])] = config.Advice(row[2])
		}
	}
	for name, d := range directives {
		if documented[name] != d.advice {
			t.Errorf("%s is %s, and documented as %q", name, d.advice, documented[name])
		}
		delete(documented, name)
	}
	for name := range documented {
		t.Errorf("%s is documented but unknown to the parser", name)
	}
}

// TestDocsExampleIsTheTestedOne: the example in etc/examples is identical to testdata/directors.
func TestDocsExampleIsTheTestedOne(t *testing.T) {
	for _, name := range []string{"ha.cf", "haresources", "authkeys"} {
		want, err := os.ReadFile(filepath.Join("testdata/directors", name))
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("../../etc/examples/heartbeat-directors", name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s differs from testdata/directors", name)
		}
	}
}
