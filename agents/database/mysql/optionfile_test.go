package mysql

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/test/support/capped"
	"haven/test/support/machine"
	"haven/test/support/saved"
)

func writeOptions(t *testing.T, file, text string) string {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	check(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestLogin(t *testing.T) {
	dir := t.TempDir()
	included := writeOptions(t, filepath.Join(dir, "my secrets.cnf"), "[client]\npassword=included\n")
	for text, want := range map[string]string{
		``:                                   `root:`,
		`password="x\\y\"z"`:                 `root:x\y"z`,
		`password = 'a#b' # old: "c"`:        `root:a#b`,
		`password=a\sb\q#c`:                  `root:a b\q`,
		`password=it's#1`:                    `root:it's#1`,
		`password="a"b"`:                     `root:a"b`,
		"password=a\u3000":                   "root:a\u3000",
		`password`:                           `root:`,
		"user=admin\npass=short":             `admin:short`,
		"!include " + included:               `root:included`,
		"[mysql]\npassword=a":                `root:a`,
		"password=a\n[client-server]\npas=b": `root:b`,

		"password=a\n[mysql]\nuser=reader\npassword=b": `root:a`,
		"password=a\n[mysqldump]\npassword=b":          `root:a`,
	} {
		got, err := readLogin(writeOptions(t, filepath.Join(dir, "my.cnf"), "[client]\n"+text+"\n"))
		if got.user+":"+got.password != want || err != nil {
			t.Errorf("%q: got %+v and %v, want %s", text, got, err, want)
		}
	}
}

func TestSavedFormsOfTheLogin(t *testing.T) {
	file := filepath.Join(t.TempDir(), "my.cnf")
	saved.Format{Comment: "# “Büro”", Spaces: " \t"}.Each("[client]\n user = admin\n password = \"pä #ss\"\n", func(name string, content []byte) {
		if got, err := readLogin(writeOptions(t, file, string(content))); got.user != "admin" || got.password != "pä #ss" || err != nil {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	})
}

func TestValuesAreReadAsByTheClient(t *testing.T) {
	machine.Need(t, "my_print_defaults")
	random := rand.New(rand.NewPCG(1, 1))
	var lines []string
	for range 5000 {
		const characters = `"'\\# =;sta` // the escapes for line ends would confuse the comparison
		value := make([]byte, random.IntN(9))
		for i := range value {
			value[i] = characters[random.IntN(len(characters))]
		}
		lines = append(lines, "x="+string(value))
	}
	file := writeOptions(t, filepath.Join(t.TempDir(), "my.cnf"), "[client]\n"+strings.Join(lines, "\n")+"\n")
	out, err := exec.CommandContext(t.Context(), "my_print_defaults", "--defaults-file="+file, "client").Output()
	check(t, err)
	printed := strings.Split(string(out), "\n")
	for i, line := range lines {
		if name, value, _ := parseOption(line); "--"+name+"="+value != printed[i] {
			t.Errorf("%s: got %q, but the client has %q", line, value, printed[i])
		}
	}
}

func TestNegatedOptions(t *testing.T) {
	for line, want := range map[string]bool{
		"skip-read-only": false, "loose-disable-read-only": false, "read_only = 0": false, "enable-read-only": true, "skip-read-only=0": true,
	} {
		o := &options{values: map[string][]string{"read_only": {fmt.Sprint(!want)}}}
		if o.set(parseOption(line)); o.on("read_only") != want {
			t.Errorf("%s: %q", line, o.values)
		}
	}
}

func TestLaterFileIsNamed(t *testing.T) {
	const off = "[mysqld]\nread_only = 0\n"
	for name, c := range map[string]struct {
		file, rest string // rest follows the !includedir
		overrides  bool
	}{
		"an earlier file":     {"conf.d/50-local.cnf", "", false},
		"a later file":        {"conf.d/zz-local.cnf", "", true},
		"a later include":     {"local.cnf", "!include FILE\n", true},
		"a later section too": {"conf.d/zz-local.cnf", "[mysqld]\nport = 1\n", false},
	} {
		dir := t.TempDir()
		file := writeOptions(t, filepath.Join(dir, c.file), off)
		main := writeOptions(t, filepath.Join(dir, "my.cnf"), "!includedir "+dir+"/conf.d/\n"+strings.ReplaceAll(c.rest, "FILE", file))
		s := &server{Service: unit(t, "--defaults-file="+main)}
		unfit, err := s.Settings(t.Context())
		check(t, err)
		isNamed := slices.ContainsFunc(unfit, func(s database.Setting) bool { return strings.HasPrefix(s.Reason, file+" sets read_only") })
		isWritten := slices.ContainsFunc(unfit, func(s database.Setting) bool { return s.Line == "read_only = ON" })
		if isNamed != c.overrides || isWritten == c.overrides {
			t.Errorf("%s: %+v", name, unfit)
		}
	}
}

func TestLimitsOfOptionFiles(t *testing.T) {
	for name, c := range map[string]struct {
		files      int
		text, want string
	}{
		"files": {12, "!includedir DIR\n", "more than 1000 files and directories"},
		"size":  {1, "#" + strings.Repeat(" ", 2<<20) + "\n!include DIR/0.cnf\n", "longer than 16 MiB together"},
	} {
		dir := t.TempDir()
		for i := range c.files {
			writeOptions(t, filepath.Join(dir, fmt.Sprint(i, ".cnf")), strings.ReplaceAll(c.text, "DIR", dir))
		}
		capped.Run(t, func() {
			if _, err := readLogin(filepath.Join(dir, "0.cnf")); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
