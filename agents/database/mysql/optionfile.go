package mysql

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/usertext"
)

// maxIncludeDepth is the depth beyond which the server ignores an include.
const maxIncludeDepth = 10

// blanks are the characters that the server and its client trim. Other spaces may belong to a password.
const blanks = " \t\r\n\v\f"

// clientSections are the sections that the command-line client reads.
var clientSections = []string{"client", "client-server", "client-mariadb", "mysql", "mariadb-client"}

// readLogin returns the account of the section [client], or else root, with the password that the command-line client
// would send for it. The other sections may be for an unprivileged account, and then do not count.
func readLogin(file string) (login, error) {
	read := func(sections ...string) (login, error) {
		o := &options{values: map[string][]string{}, inSection: map[string]bool{}}
		err := o.read(file, sections, 0)
		return login{user: cmp.Or(o.get("user"), "root"), password: o.get("password")}, err
	}
	common, err := read("client")
	if err != nil {
		return common, err
	}
	interactive, err := read(clientSections...)
	if interactive.user != common.user {
		return common, err
	}
	return interactive, err
}

// read adds the options in some sections of a file, and of the files that it includes.
func (o *options) read(file string, sections []string, depth int) error {
	if depth > maxIncludeDepth {
		return o.includes.Count(file)
	}
	text, err := o.includes.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil && datadir.RealPath(file) == os.DevNull { // that is how an administrator disables a file
		return o.includes.Err()
	}
	if err != nil {
		return diag.Errorf("cannot read the server's settings: %w", err)
	}
	o.filesRead = append(o.filesRead, file)
	if depth == 0 {
		o.chooseLastFile(file)
	}
	var reading, isForHaven bool
	for line := range strings.Lines(string(usertext.Decode(text))) {
		line = strings.Trim(line, blanks)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '!':
			if err := o.include(line, sections, depth); err != nil {
				return err
			}
		case line[0] == '[':
			name, _, _ := strings.Cut(line[1:], "]")
			name = strings.ToLower(strings.TrimSpace(name))
			reading = slices.Contains(sections, name)
			suffix := strings.ToLower(o.groupSuffix())
			isForHaven = name == havenSection || name == havenSection+suffix
			o.inSection[file] = reading && strings.HasSuffix(name, suffix)
		case isForHaven:
			if name, value, _ := parseOption(line); name == networksOption {
				o.networks = &value
			}
		case reading:
			o.readOption(file, line, depth)
		}
	}
	return nil
}

func (o *options) readOption(file, line string, depth int) {
	if depth == 0 {
		o.chooseLastFile(file)
	}
	name := o.set(parseOption(line))
	if o.isPastLastFile && name != "plugin_load_add" { // the lines of that option add up
		o.overrides[name] = file
	}
}

// chooseLastFile makes file the one for Haven's lines. They will override all that has been read so far.
func (o *options) chooseLastFile(file string) {
	o.lastFile = file
	o.isPastLastFile = false
	o.overrides = map[string]string{}
}

// include follows a line !include FILE or !includedir DIRECTORY. Like the server, it ignores other directives.
func (o *options) include(line string, sections []string, depth int) error {
	directive, path := line, ""
	if i := strings.IndexAny(line, blanks); i >= 0 {
		directive, path = line[:i], strings.Trim(line[i:], blanks)
	}
	switch {
	case path == "":
	case directive == "!include":
		return o.read(path, sections, depth+1)
	case directive == "!includedir":
		return o.includeDirectory(path, sections, depth)
	}
	return nil
}

func (o *options) includeDirectory(dir string, sections []string, depth int) error {
	if err := o.includes.Count(dir); err != nil {
		return err
	}
	if depth == 0 {
		o.chooseLastFile(filepath.Join(dir, "zz-haven.cnf"))
		defer func() { o.isPastLastFile = true }()
	}
	files, _ := fileproxy.Glob(filepath.Join(dir, "*.cnf")) // sorted, as the server reads them
	for _, file := range files {
		if depth == 0 {
			o.isPastLastFile = file > o.lastFile
		}
		if err := o.read(file, sections, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// escapes are the escape sequences of a value, whether it is quoted or not. Any other backslash stands for itself.
var escapes = strings.NewReplacer(`\n`, "\n", `\t`, "\t", `\r`, "\r", `\b`, "\b", `\s`, " ", `\"`, `"`, `\'`, `'`, `\\`, `\`)

// parseOption reads a line NAME or NAME = VALUE.
func parseOption(line string) (name, value string, hasValue bool) {
	name, value, hasValue = strings.Cut(cutComment(line), "=")
	value = strings.Trim(value, blanks)
	if last := len(value) - 1; last > 0 && isQuote(value[0]) && value[last] == value[0] {
		value = value[1:last]
	}
	return strings.Trim(name, blanks), escapes.Replace(value), hasValue
}

// cutComment removes all from the first # that is not between quotes. Quotes may begin anywhere, and only between them
// does a backslash protect another quote.
func cutComment(line string) string {
	var quote byte
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case quote == 0 && c == '#':
			return line[:i]
		case quote == 0 && isQuote(c):
			quote = c
		case quote != 0 && c == '\\':
			i++
		case c == quote:
			quote = 0
		}
	}
	return line
}

func isQuote(c byte) bool { return c == '"' || c == '\'' }
