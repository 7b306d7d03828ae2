// Package exports reads the export tables of the kernel's NFS server, in the format of exports(5).
package exports

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/internal/limitedfile"
)

// HavenFile is where exportfs finds the exports of Haven's own NFS server, while that runs.
const HavenFile = "/etc/exports.d/haven.exports"

// Entry exports one directory to one client specification.
type Entry struct {
	// Path is the directory, unquoted and cleaned. Symbolic links are not resolved.
	Path string
	// Client is a host, wildcard, network or netgroup as written, or "*" if the line names none.
	Client string
	// Options are the line's default options followed by the client's own, as written. Later ones override earlier ones.
	Options []string
}

// Read parses /etc/exports and /etc/exports.d/*.exports below root, which is "" or "/" for this machine. The keys are
// the files' absolute names without root. Like exportfs, it ignores missing files, dangling links and hidden files.
func Read(root string) (map[string][]Entry, error) {
	const directory = "/etc/exports.d"
	files, err := os.ReadDir(filepath.Join(root, directory))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	names := []string{"/etc/exports"}
	for _, file := range files {
		hidden := strings.HasPrefix(file.Name(), ".")
		if path.Ext(file.Name()) == ".exports" && !hidden && !file.IsDir() {
			names = append(names, path.Join(directory, file.Name()))
		}
	}
	tables := make(map[string][]Entry)
	for _, name := range names {
		text, err := limitedfile.Read(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		tables[name] = Parse(string(text))
	}
	return tables, nil
}

// Parse returns the entries of an export table, or of /var/lib/nfs/etab, in their order. It does not validate them:
// that is left to exportfs.
func Parse(text string) []Entry {
	var entries []Entry
	for text != "" {
		var words []string
		words, text = cutLine(text)
		if len(words) > 0 {
			entries = append(entries, parseClients(path.Clean(words[0]), words[1:])...)
		}
	}
	return entries
}

// parseClients returns the entries for the words that follow a directory.
func parseClients(directory string, words []string) []Entry {
	var entries []Entry
	var defaults []string
	for _, word := range words {
		if options, ok := strings.CutPrefix(word, "-"); ok {
			defaults = append(defaults, splitOptions(options)...)
			continue
		}
		client, options, _ := strings.Cut(word, "(")
		if client == "" {
			client = "*"
		}
		own := splitOptions(strings.TrimSuffix(options, ")"))
		entries = append(entries, Entry{Path: directory, Client: client, Options: slices.Concat(defaults, own)})
	}
	endsWithoutClient := len(words) == 0 || strings.HasPrefix(words[len(words)-1], "-")
	if endsWithoutClient {
		entries = append(entries, Entry{Path: directory, Client: "*", Options: defaults})
	}
	return entries
}

func splitOptions(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// cutLine returns the words of the first line with its continuation lines, and the text after them.
func cutLine(text string) (words []string, rest string) {
	for text != "" {
		if text[0] == '\n' || text[0] == '#' {
			_, rest, _ = strings.Cut(text, "\n")
			return words, rest
		}
		if width := spaceWidth(text); width > 0 {
			text = text[width:]
			continue
		}
		var word string
		word, text = cutWord(text)
		words = append(words, word)
	}
	return words, ""
}

// cutWord returns the first word without its quotes and escapes, and the text after it.
func cutWord(text string) (word, rest string) {
	quoted := false
	end := 0
	for end < len(text) && (quoted || spaceWidth(text[end:]) == 0) {
		if text[end] == '"' {
			quoted = !quoted
		}
		end++
	}
	word = strings.ReplaceAll(text[:end], `"`, "")
	return octalEscape.ReplaceAllStringFunc(word, unescape), text[end:]
}

// spaceWidth returns the length of the white space character or line continuation that text starts with, or 0.
func spaceWidth(text string) int {
	const continuation = "\\\n"
	if strings.HasPrefix(text, continuation) {
		return len(continuation)
	}
	if strings.IndexByte(" \t\n\v\f\r", text[0]) >= 0 {
		return 1
	}
	return 0
}

var octalEscape = regexp.MustCompile(`\\[0-7]{3}`)

func unescape(escape string) string {
	code, err := strconv.ParseUint(escape[1:], 8, 8)
	if err != nil {
		return escape
	}
	return string([]byte{byte(code)})
}
