package heartbeat

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/config"
	"haven/problem"
	"haven/test/support/capped"
	"haven/test/support/saved"
)

func TestSavedForms(t *testing.T) {
	files := map[string]string{
		"ha.cf":       base + " deadtime 10 # seconds\nstonith meatware /nowhere/meatware.cfg\n",
		"haresources": "n1 10.0.0.100/24/eth0 nginx\n n2 10.0.0.101\n",
		"authkeys":    goodKeys, "nodeinfo": "N1\n", "meatware.cfg": "n1 n2\n",
	}
	dir := t.TempDir()
	write := func(file string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	result := func() string {
		l, err := Load(dir, Options{Network: pair})
		if err != nil {
			t.Fatal(err)
		}
		keys, err := Keys(dir)
		return fmt.Sprint(l.Digest, l.Node, len(l.Warnings), keys, err, CheckSecrets(dir))
	}
	for file, text := range files {
		write(file, []byte(text))
	}
	want := result()
	for file, text := range files {
		saved.Format{Comment: "# “Büro” – 秒", Spaces: " \t\u00a0\u3000"}.Each(text, func(name string, content []byte) {
			write(file, content)
			if got := result(); got != want {
				t.Errorf("%s, %s: got %s, want %s", file, name, got, want)
			}
		})
	}
}

func TestNothingIsMisreadInSilence(t *testing.T) {
	const resources = "n1 10.0.0.100\n"
	for _, c := range []struct{ hacf, haresources, authkeys, want string }{
		{"deadtime 1,5", resources, goodKeys, `deadtime takes one value, and spaces and commas separate values: only "5" is used`},
		{"# slow\rdeadtime 10", resources, goodKeys, "ha.cf:4: the line has a carriage return without a line feed"},
		{"", "# ours\u2028" + resources, goodKeys, "haresources:1: the line has a Unicode line separator"},
		{"", "# ours\r" + resources, goodKeys, "haresources:1: the line has a carriage return without a line feed"},
		{"", resources, "# ours\rauth 1\r1 sha1 secret\r", "line 1 has a carriage return without a line feed"},
		{"cluster my office", resources, goodKeys, `only "office" is used`},
		{"stonith_host * meatware n1 n2#x", resources, goodKeys, "a # begins a comment even within a word"},
		{"dead\u200btime 10", resources, goodKeys, "line 4 has the invisible character U+200B"},
		{"d\x00e\x00", resources, goodKeys, "UTF-16 without a byte order mark"},
		{"", "n1 10.0.0.100 app::–v\n", goodKeys, "haresources:1: the line has the typographic dash"},
		{"", resources, "auth 1\n1 sha1 secret\u200b\n", "authkeys:2: the line has the invisible character"},
		{"", resources, "auth 1 2\n1 sha1 secret\n", "the words after its number have no effect"},
	} {
		l, err := Load(directory(t, base+c.hacf, c.haresources, c.authkeys), Options{Node: "n1", Network: pair})
		if err == nil {
			err = l.Warnings
		}
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestSecretFollowedByWords(t *testing.T) {
	for line, refused := range map[string]bool{
		"1 sha1 MD5(stdin)= 0123abcd":      true,
		"1 sha1 (stdin)= 0123abcd":         true,
		`1 md5 "correct horse 0123abcd"`:   true,
		"1 sha1 our #1 0123abcd":           true,
		"1 sha1 good\n2 sha1 two 0123abcd": true, // the spare key is accepted too
		"1 sha1 0123abcd  -":               false,
		"1 sha1 0123abcd # since May":      false,
		"1 crc\n2 sha1 two 0123abcd":       false, // no key of the file is used
	} {
		errs := CheckSecrets(directory(t, "", "", "auth 1\n"+line+"\n"))
		if (len(errs) > 0) != refused || strings.Contains(errs.Error(), "0123abcd") {
			t.Errorf("%q: %v", line, errs)
		}
	}

	// A running cluster must keep the key that it has.
	cut, err := Keys(directory(t, "", "", "auth 1\n1 sha1 label digest\n"))
	whole, _ := Keys(directory(t, "", "", "auth 1\n1 sha1 label\n"))
	if err != nil || len(cut) != 1 || !slices.EqualFunc(cut, whole, bytes.Equal) {
		t.Errorf("%x and %x, %v", cut, whole, err)
	}
}

func TestLimits(t *testing.T) {
	numbered := func(format string) string {
		var text strings.Builder
		for i := 0; text.Len() < config.MaxFileSize/2; i++ {
			fmt.Fprintf(&text, format, i)
		}
		return text.String()
	}
	for name, c := range map[string]struct{ hacf, haresources, want string }{
		"size":     {strings.Repeat("#", config.MaxFileSize), "", "the limit for a configuration file"},
		"errors":   {numbered("x%d\n"), "", "more than 200 such messages"},
		"warnings": {numbered("debug %d\n"), "n1 10.0.0.100\n", "more than 200 such messages"},
		"nodes":    {numbered("node x%d\n"), "", "more than 1000 nodes"},
		"links":    {numbered("bcast x%d\n"), "", "more than 1000 links"},
		"lines":    {"", numbered("n1 a%d\n") + "n1 10.0.0.1000\n", "10.0.0.1000"},
		"a line":   {"", "n1 " + numbered("a%d "), "more than 10000 resources"},
		"pings":    {numbered("ping x%d\n"), "", "more than 1000 ping nodes"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := directory(t, base+c.hacf, c.haresources, goodKeys)
			capped.Run(t, func() {
				l, err := Load(dir, Options{Node: "n1", Network: pair})
				if err == nil {
					err = l.Warnings
				}
				if list, _ := errors.AsType[problem.List](err); len(list) > config.MaxProblems+1 || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%d messages: %.500s", len(list), err)
				}
			})
		})
	}
}
