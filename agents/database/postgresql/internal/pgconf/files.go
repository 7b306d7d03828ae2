// Package pgconf reads the settings of a PostgreSQL server without asking the server: from its configuration files, and
// from the command line of its unit.
package pgconf

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// Settings has the last value of each setting in a server's files (PostgreSQL, "Setting Parameters").
type Settings map[string]Setting

// Setting is a value, and the file that has set it.
type Setting struct{ Value, File string }

// maxIncludeDepth is how deep the server lets files include each other.
const maxIncludeDepth = 10

var (
	assignment = database.LazyRegexp(`^\s*([\w.]+)\s*=?\s*(?:'((?:[^'\\]|''|\\.)*)'|([^\s#']+))`)
	unquoter   = strings.NewReplacer(`''`, `'`, `\'`, `'`, `\\`, `\`)
	quoter     = strings.NewReplacer(`'`, `''`, `\`, `\\`)
)

// ParseLine returns an empty name for a line that sets nothing.
func ParseLine(line string) (name, value string) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return "", ""
	}
	m := assignment().FindStringSubmatch(line)
	if m == nil {
		return "", ""
	}
	return strings.ToLower(m[1]), unquoter.Replace(m[2]) + m[3]
}

// FormatLine returns the line that sets a value, without a newline.
func FormatLine(name, value string) string { return name + " = '" + Escape(value) + "'" }

// Read adds a file, and the files that the file includes. Read continues after an include that fails. It returns the
// paths of all these files and directories, whether or not they exist.
func (s Settings) Read(file string, depth int) (paths []string, err error) {
	var includes datadir.Includes
	paths, err = s.read(file, depth, &includes)
	return paths, cmp.Or(includes.Err(), err)
}

func (s Settings) read(file string, depth int, includes *datadir.Includes) (paths []string, err error) {
	paths = []string{file}
	text, err := includes.ReadFile(file)
	if err != nil {
		return paths, err
	}
	if depth > maxIncludeDepth {
		return paths, diag.Errorf("%s includes itself", file)
	}
	for line := range strings.Lines(string(text)) {
		if includes.Err() != nil {
			break
		}
		switch name, value := ParseLine(line); name {
		case "":
		case "include", "include_if_exists", "include_dir":
			included, includeErr := s.include(name, datadir.AbsPath(filepath.Dir(file), value), depth+1, includes)
			paths = append(paths, included...)
			err = cmp.Or(err, includeErr)
		default:
			s[name] = Setting{value, file}
		}
	}
	return paths, err
}

func (s Settings) include(directive, path string, depth int, includes *datadir.Includes) (paths []string, err error) {
	if directive != "include_dir" {
		paths, err = s.read(path, depth, includes)
		if directive == "include_if_exists" && errors.Is(err, fs.ErrNotExist) {
			return paths, nil
		}
		return paths, err
	}
	paths = []string{path}
	if err := includes.Count(path); err != nil {
		return paths, err
	}
	files, err := fileproxy.ReadDir(path)
	if err != nil {
		return paths, err
	}
	for _, f := range files {
		name := f.Name()
		if filepath.Ext(name) != ".conf" || name[0] == '.' || f.IsDir() {
			continue
		}
		included, readErr := s.read(filepath.Join(path, name), depth, includes)
		paths = append(paths, included...)
		err = cmp.Or(err, readErr)
	}
	return paths, err
}

// On reports whether a setting has been given a true value. It is false for a setting that has its default.
func (s Settings) On(name string) bool { return s.IsOneOf(name, "on", "true", "t", "yes", "y", "1") }

// Off reports whether a setting has been given a false value. It is false for a setting that has its default.
func (s Settings) Off(name string) bool {
	return s.IsOneOf(name, "off", "of", "false", "f", "no", "n", "0")
}

// IsOneOf reports whether a setting has one of these lowercase values, in any case.
func (s Settings) IsOneOf(name string, values ...string) bool {
	return slices.Contains(values, strings.ToLower(s[name].Value))
}

// Escape prepares a value for use between single quotes.
func Escape(value string) string { return quoter.Replace(value) }
