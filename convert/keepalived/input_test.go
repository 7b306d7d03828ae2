package keepalived

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/test/support/capped"
	"haven/test/support/saved"
)

const plainFile = `vrrp_script proxy {
  script "killall -0 haproxy"
}
vrrp_instance web {
  state BACKUP
  interface eth0
  virtual_router_id 7
  advert_int 2 # seconds
  virtual_ipaddress {
    10.0.0.100/24
  }
  track_script {
    proxy
  }
}
`

func TestSavedForms(t *testing.T) {
	result := func(text string) string {
		c := convert(t, text, text)
		return haventoml.Format(&c.Cluster) + fmt.Sprint(len(c.Warnings), c.Unsupported)
	}
	want := result(plainFile)
	saved.Format{Comment: "! “Büro” – 秒", Spaces: " \t\u00a0\u3000"}.Each(plainFile, func(name string, content []byte) {
		if got := result(string(content)); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	})
	if got := result(strings.ReplaceAll(plainFile, "advert_int 2", "advert_int\u00a02")); got != want {
		t.Errorf("a no-break space between words: got\n%s", got)
	}
}

func TestNothingIsMisreadInSilence(t *testing.T) {
	for _, c := range []struct{ plain, typed, want string }{
		{"-0", "–0", ":2: the line has the typographic dash –"},
		{"-0 ", "-0\u00a0", ":2: the line has the special space U+00A0"},
		{"state BACKUP", "notify_master “/bin/promote”", ":5: the line has the typographic quote “ (U+201C) and the typographic quote ”"},
		{"state BACKUP", "state MASTR", "state MASTR has an unknown value"},
		{"state BACKUP", "smtp_alert 0", "smtp_alert 0 is neither on nor off"},
		{"advert_int 2", "advert_int 500 ms", `"ms" is not expected in the line of advert_int`},
		{"advert_int 2", "advert_int NaN", "is not a number of seconds"},
		{"interface eth0", "interface eth0 eth1", `"eth1" is not expected`},
		{"    proxy\n", "    proxy database\n", `"database" is not expected in the line of proxy`},
		{plainFile, "# ours\r" + strings.ReplaceAll(plainFile, "\n", "\r"), "line 1 has a carriage return without a line feed"},
		{"/24", "/24 dev", "dev of an address has no value"},
		{plainFile, "v\x00r\x00r\x00p\x00", "UTF-16 without a byte order mark"},
	} {
		made, err := load(t, strings.Replace(plainFile, c.plain, c.typed, 1))
		if err == nil {
			err = made.Warnings
		}
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v", c.typed, err)
		}
	}
}

func TestLimits(t *testing.T) {
	// series returns files with a number in their names. In their text, NEXT stands for the next number.
	series := func(count int, text string) map[string]string {
		files := map[string]string{}
		for i := range count {
			files[fmt.Sprint(i, ".conf")] = strings.ReplaceAll(text, "NEXT", fmt.Sprint(i+1))
		}
		return files
	}
	var keywords strings.Builder
	for i := range 50_000 {
		fmt.Fprintf(&keywords, "x%d\n", i)
	}
	for name, c := range map[string]struct {
		main   string
		others map[string]string
		want   string
	}{
		"a cycle":       {"include *.conf\n", series(12, "include *.conf\n"), "0.conf is already being read"},
		"depth":         {"include 0.conf\n", series(20, "include NEXT.conf\n"), "nested more than 16 deep"},
		"include lines": {"include 0.conf\n", series(10, strings.Repeat("include NEXT.conf\n", 10)), "more than 10000 include lines"},
		"files":         {strings.Repeat("include *.conf\n", 200), series(100, ""), "more than 10000 files"},
		"size":          {"include *.conf\n", series(5, strings.Repeat("#", 1<<20)), "too large with its includes"},
		"sequences":     {"~SEQ(a,99999) ~SEQ(b,99999) $c\n", nil, "too large with its includes"},
		"variables":     {"$a=$a$a\n$a\n", nil, "expand recursively"},
		"blocks":        {strings.Repeat("a {\n", 20_000), nil, "more than 16 blocks are nested"},
		"warnings":      {plainFile + keywords.String(), nil, "more than 200 such messages"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write := func(name, text string) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("main", c.main)
			for name, text := range c.others {
				write(name, text)
			}
			capped.Run(t, func() {
				made, err := Load([]Source{{"n1", filepath.Join(dir, "main")}})
				if err == nil {
					err = made.Warnings
				}
				if text := err.Error(); !strings.Contains(text, c.want) || len(text) > 100_000 {
					t.Errorf("%d bytes: %.500s", len(text), text)
				}
			})
		})
	}
}
