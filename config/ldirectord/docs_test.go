package ldirectord

import (
	"bytes"
	"os"
	"regexp"
	"testing"

	"haven/config"
)

// TestDocsListEveryDirective: the table in docs/reference/compatibility.md matches Directives, and the example on
// that page parses without warnings.
func TestDocsListEveryDirective(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, ok := bytes.Cut(text, []byte("\n### Directives of ldirectord.cf\n"))
	if !ok {
		t.Fatal("the section of directives is missing")
	}
	section, _, _ = bytes.Cut(section, []byte("\n#"))
	documented := map[string]config.Advice{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`.*?`) \\| ([a-z ]+) \\|").FindAllSubmatch(section, -1) {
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

	examples := regexp.MustCompile("(?s)\n```ldirectord\n(.*?)```\n").FindAllSubmatch(text, -1)
	if len(examples) != 1 {
		t.Fatalf("%d examples", len(examples))
	}
	if f := parse(t, string(examples[0][1])); len(f.Warnings) > 0 {
		t.Error(f.Warnings)
	}
}

// TestAdvice: directives listed as refused cause an error, and those listed as ignored
// cause a warning.
func TestAdvice(t *testing.T) {
	const good = "quiescent=no\nfork=no\nvirtual=10.0.0.100:80\n    real=10.0.0.21:80 gate\n    checktype=connect\n"
	for name, d := range directives {
		var err error
		var f *File
		switch line := name + "=1\n"; {
		case d.advice == config.Refused:
			_, err = Parse("ldirectord.cf", []byte(line+good), known)
			if err == nil {
				t.Errorf("%s is accepted", name)
			}
			continue
		case d.advice != config.Ignored:
			continue
		case d.scope == scopeVirtual:
			f, err = Parse("ldirectord.cf", []byte(good+"    "+name+"=\"1\"\n"), known)
		default:
			value := "no"
			if regexp.MustCompile("^emailalert|smtp").MatchString(name) {
				value = map[string]string{"emailalertfreq": "1", "emailalertstatus": "all"}[name]
				if value == "" {
					value = "a"
				}
			}
			f, err = Parse("ldirectord.cf", []byte(name+"="+value+"\n"+good), known)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if !regexp.MustCompile(name + " has no effect: ").MatchString(f.Warnings.Error()) {
			t.Errorf("%s is ignored without a warning: %v", name, f.Warnings)
		}
	}
}
