package servicefiles

import (
	"bytes"
	"path"
	"regexp"
	"strings"
)

// A service opens some files only when a client asks, and no client may have asked yet. But the service's configuration
// usually has the paths of those files, which can be found without knowing the configuration's syntax.

// maxSearched is the size of the largest file in which paths are looked for, in bytes.
const maxSearched = 256 << 10

var (
	// absolutePath matches a path that begins a word. systemd allows some punctuation before a path; see
	// systemd.service(5).
	absolutePath = regexp.MustCompile(`(?:^|[\s"'=:<>(\[,])[-+!@]*(/[\pL\pN_.@+~-][\pL\pN_.@+~/-]*)`)
	comment      = regexp.MustCompile(`(?m)^[ \t]*(?:;|//|--[ \t]).*|(?:^|[ \t])#.*|(?s:<!--.*?-->)`)
	// unitInput matches the settings of a unit that say what the unit runs or reads.
	unitInput = regexp.MustCompile(`(?m)^[ \t]*(?:ExecStart|Environment|WorkingDirectory|LoadCredential=)(?:.*\\\n)*.*`)
)

// mentionsIn returns the absolute paths in a text, outside of its comments. A pattern or a variable ends a path, so that
// /etc/shop/*.conf yields /etc/shop. A binary file has no paths.
func mentionsIn(text []byte) (paths []string) {
	if bytes.IndexByte(text, 0) >= 0 {
		return nil
	}
	for line := range bytes.Lines(comment.ReplaceAll(text, nil)) {
		if bytes.IndexByte(line, '/') < 0 {
			continue
		}
		for _, match := range absolutePath.FindAllSubmatch(line, -1) {
			paths = append(paths, path.Clean(string(match[1])))
		}
	}
	return paths
}

// mentionsInUnit returns the paths that a file of a unit runs or reads.
func mentionsInUnit(unit string, text []byte) []string {
	_, instance, _ := strings.Cut(strings.TrimSuffix(unit, path.Ext(unit)), "@")
	settings := bytes.Join(unitInput.FindAll(text, -1), []byte("\n"))
	return mentionsIn(bytes.ReplaceAll(settings, []byte("%i"), []byte(instance)))
}

// configurationNames matches the files that are taken for configuration although they are not in /etc.
var configurationNames = []string{"*.conf", "*.cfg", "*.cf", "*.cnf", "*.ini", "*.yml", "*.yaml", "*.toml", "*.properties", "*.env"}

// certificateNames matches certificates and keys. Programs that renew them often keep them in /var.
var certificateNames = []string{"*.pem", "*.crt", "*.cer", "*.key"}

// programNames matches the files that an interpreter or a virtual machine runs.
var programNames = []string{"*.pl", "*.pm", "*.py", "*.rb", "*.js", "*.php", "*.lua", "*.jar", "*.war"}

// loginNames matches the files in a home directory from which client libraries take passwords.
var loginNames = []string{".pgpass", ".pg_service.conf", ".my.cnf", ".netrc", ".env"}

// interpreterLine matches the first line of a script, with or without env(1).
var interpreterLine = regexp.MustCompile(`^#![ \t]*(?:\S*/env[ \t]+(?:-S[ \t]*)?)?(\S+)`)

// interpreterPaths returns where the interpreter of a script may be, in the order of the PATH that systemd sets.
func interpreterPaths(script []byte) (paths []string) {
	match := interpreterLine.FindSubmatch(script)
	if match == nil {
		return nil
	}
	name := string(match[1])
	if path.IsAbs(name) {
		return []string{name}
	}
	for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"} {
		paths = append(paths, path.Join(dir, name))
	}
	return paths
}
