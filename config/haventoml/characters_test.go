package haventoml

import (
	"fmt"
	"strings"
	"testing"

	"haven/test/support/saved"
)

const plainFile = "cluster = \"office\"\n[nodes]\n  n1 = [\"10.0.0.11\"]\n[groups]\n  web = \"n1 10.0.0.100/24 app\"\n" +
	"[resources.app]\n  agent = \"exec\"\n  params = { command = \"app --quiet\" }\n"

func TestSavedForms(t *testing.T) {
	clean, err := Parse("haven.toml", []byte(plainFile))
	if err != nil {
		t.Fatal(err)
	}
	saved.Format{Comment: "# “Büro” – 秒", Spaces: " \t"}.Each(plainFile, func(name string, content []byte) {
		if got, err := Parse("haven.toml", content); err != nil || got.Digest != clean.Digest || len(got.Warnings) != len(clean.Warnings) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	})
}

func TestOddCharactersAreNamed(t *testing.T) {
	for _, c := range []struct{ plain, typed, want string }{
		{"[groups]", "[groups] # \xc3\xeb", "haven.toml:4: the file is in another encoding than UTF-8\n  fix: save the file as UTF-8"},
		{"\n", " # ours\r", "line 1 has a carriage return without a line feed"},
		{`"office"`, "“office”", "line 1 has the typographic quote “"},
		{"  n1 =", "\u3000n1 =", "line 3 has the special space U+3000"},
		{"10.0.0.11", "10.0.0.11\u200b", "line 3 has the invisible character U+200B"},
		{"--quiet", "–quiet", "haven.toml:8: the line has the typographic dash –"},
	} {
		l, err := Parse("haven.toml", []byte(strings.Replace(plainFile, c.plain, c.typed, 1)))
		if err == nil {
			err = l.Warnings
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: %v", c.typed, err)
		}
	}
}
