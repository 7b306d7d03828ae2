package ldirectord

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"haven/test/support/capped"
	"haven/test/support/saved"
)

const plainFile = "quiescent=no\nvirtual=10.0.0.100:80\n  real=10.0.0.21:80 gate\n  request=\"health.html\"\n  receive=\"All well\" # a comment\n"

func TestSavedForms(t *testing.T) {
	want := parse(t, plainFile)
	path := filepath.Join(t.TempDir(), "ldirectord.cf")
	saved.Format{Comment: "# “Büro” – 秒", Spaces: " \t\u00a0\u3000"}.Each(plainFile, func(name string, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Load(path, nil); err != nil || !reflect.DeepEqual(got.Directors, want.Directors) || len(got.Warnings) > 0 {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	})
}

func TestTypographicQuotesAreQuotes(t *testing.T) {
	f := parse(t, strings.NewReplacer(`="`, "=“", `"`, "”").Replace(plainFile))
	if check := f.Directors[0].Check; check.Path != "/health.html" || check.Expect != "All well" || len(f.Warnings) != 2 {
		t.Errorf("%+v\n%v", check, f.Warnings)
	}
}

func TestNothingIsMisreadInSilence(t *testing.T) {
	for line, want := range map[string]string{
		"request='a.html'":                     "the single quotes are part of the value",
		"# ours\rcheckport=81":                 "a carriage return without a line feed",
		"request=a#b":                          "ends at the #",
		"request=\"a\u200b.html\"":             "the line has the invisible character U+200B",
		"real=10.0.0.22:80 gate “a.html”, “b”": "line 6 has the typographic quote",
		"checkport＝80":                         "line 6 has the full-width character",
		"receive=\"gr\xfc\xdfe\"":              "line 6 has bytes that are not UTF-8",
	} {
		f, err := Parse("ldirectord.cf", []byte(plainFile+"  "+line), nil)
		if err == nil {
			err = f.Warnings
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestRangeContinuesAfterADuplicate(t *testing.T) {
	f := parse(t, plainFile+"  real=10.0.0.20->10.0.0.23:80 gate\n")
	if servers := f.Directors[0].Servers; len(servers) != 4 || len(f.Warnings) != 1 {
		t.Errorf("%v\n%v", servers, f.Warnings)
	}
}

func TestLimitsOfMessages(t *testing.T) {
	for line, want := range map[string]string{"x\n": "more than 200 errors", "quiescent=no\n": "more than 200 such messages"} {
		capped.Run(t, func() {
			f, err := Parse("ldirectord.cf", []byte(strings.Repeat(line, 50_000)+plainFile), nil)
			if err == nil {
				err = f.Warnings
			}
			if text := fmt.Sprint(err); !strings.Contains(text, want) || len(text) > 100_000 {
				t.Errorf("%q: %.300s", line, text)
			}
		})
	}
}

func TestLimitsOfServices(t *testing.T) {
	services := func(count int, servers string) string {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, "virtual=10.0.0.100:%d\n  real=%s gate\n  checktype=on\n", 1+i, servers)
		}
		return text.String()
	}
	for want, text := range map[string]string{
		"more than 4096 virtual services": services(15_000, "10.0.0.21"),
		"more than 16384 servers":         services(4000, "10.1.0.1->10.1.3.255"),
		"longer than 8192 bytes":          strings.Repeat("x", 1<<20),
	} {
		capped.Run(t, func() {
			if _, err := Parse("ldirectord.cf", []byte(text), nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %.300v, want %q", err, want)
			}
		})
	}
}
