package process

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"haven/internal/safefile"
)

// Program returns the program that a command runs: Path, or for /bin/sh -c the one that the shell's
// command begins with. That is a path, a name to Find, or "" if only a shell can tell.
func (c Command) Program() string {
	if c.Path != "/bin/sh" || len(c.Args) < 2 || c.Args[0] != "-c" {
		return c.Path
	}
	return firstProgram(c.Args[1], cmp.Or(c.Dir, "/"))
}

// CheckSafe returns an error if a command runs as root although another user can change its program,
// which would make that user root.
func (c Command) CheckSafe() error {
	if c.User != "" && c.User != "root" {
		return nil
	}
	program := c.Program()
	if program != "" && !filepath.IsAbs(program) {
		program = Find(program)
	}
	if program == "" {
		return nil
	}
	return safefile.CheckProtected(program)
}

// firstProgram returns the program that a shell command begins with, or "" if that is uncertain.
func firstProgram(command, dir string) string {
	words := strings.Fields(command)
	if len(words) > 1 && words[0] == "exec" {
		words = words[1:]
	}
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./+-"
	if len(words) == 0 || strings.Trim(words[0], plain) != "" {
		return ""
	}
	name := words[0]
	switch {
	case filepath.IsAbs(name):
	case strings.Contains(name, "/"):
		return filepath.Join(dir, name)
	case slices.Contains(builtin, name), len(words) > 1 && strings.HasPrefix(words[1], "("):
		return ""
	}
	return name
}

// builtin lists the shell's builtins and keywords (sh(1)).
var builtin = strings.Fields(
	". : alias bg break case cd chdir command continue do done echo elif else esac eval exec exit export false fc fg fi for getopts hash " +
		"if jobs kill let local printf pwd read readonly return set shift source test then " +
		"time times trap true type typeset ulimit umask unalias unset until wait while")
