package process

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
	"haven/internal/safefile"
)

// Path is the search path for programs.
const Path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Find searches Path for a program and returns its path, or "".
func Find(name string) string {
	for _, dir := range filepath.SplitList(Path) {
		if path := filepath.Join(dir, name); isExecutable(path) {
			return path
		}
	}
	return ""
}

// isExecutable reports whether path is an executable file.
func isExecutable(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	return info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0 && !onNoexecMount(path)
}

// onNoexecMount reports whether path is on a noexec mount. Only root can tell, since other users
// may simply lack permission.
func onNoexecMount(path string) bool { return os.Geteuid() == 0 && unix.Access(path, unix.X_OK) != nil }

// WhyNotRunnable explains why root cannot run the program at path on this node, and how to fix that. It does
// not run the program, and returns empty strings if it finds no problem. where is the
// missing or faulty file: the program or its interpreter.
func WhyNotRunnable(path string) (where, reason string) { return WhyNotRunnableAs(path, "") }

// WhyNotRunnableAs is WhyNotRunnable for another user; empty: root.
func WhyNotRunnableAs(path, user string) (where, reason string) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return path, path + " was not found on this node"
	case err != nil:
		return "", "" // unknown, for example without permission
	case !info.Mode().IsRegular():
		return path, path + " is not a regular file"
	case info.Mode().Perm()&0o111 == 0:
		return path, fmt.Sprintf("%s is not executable: chmod +x %[1]s", phrase.Shell(path))
	case onNoexecMount(path):
		return path, path + " cannot be executed: its file system is mounted with noexec"
	}
	if err := (Command{Path: path, User: user}).CheckSafe(); errors.Is(err, safefile.ErrUnsafe) {
		return path, err.Error()
	}

	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // the file may have become a pipe
	if err != nil {
		return "", ""
	}
	defer f.Close()
	head := make([]byte, 256)
	n, _ := io.ReadFull(f, head)
	switch text := string(head[:n]); {
	case strings.HasPrefix(text, "#!"):
		line, _, _ := strings.Cut(text[2:], "\n")
		return checkInterpreter(path, line, user)
	case strings.HasPrefix(text, elf.ELFMAG):
		return checkELF(path, f)
	}
	return "", ""
}

// checkInterpreter explains why a script's #! line does not work.
func checkInterpreter(path, line, user string) (where, reason string) {
	words := strings.Fields(line)
	if len(words) == 0 {
		return "", "" // the shell runs the script
	}
	// Perl and others tolerate a carriage return after an argument; shells do not.
	if strings.HasSuffix(line, "\r") && (len(words) == 1 || strings.HasSuffix(words[0], "sh")) {
		return path, fmt.Sprintf("%s has DOS line endings, so its interpreter is not found; run sed -i 's/\\r$//' %[1]s", phrase.Shell(path))
	}
	if !isExecutable(filepath.Join("/", words[0])) {
		return words[0], fmt.Sprintf("%s: the interpreter in its #! line is missing: %s", path, words[0])
	}
	if err := (Command{Path: words[0], User: user}).CheckSafe(); errors.Is(err, safefile.ErrUnsafe) {
		return words[0], fmt.Sprintf("%s: its interpreter %v", path, err)
	}
	if filepath.Base(words[0]) != "env" {
		return "", ""
	}

	i := slices.IndexFunc(words[1:], func(w string) bool { return !strings.HasPrefix(w, "-") && !strings.Contains(w, "=") })
	if i >= 0 && !strings.Contains(words[i+1], "/") && Find(words[i+1]) == "" {
		return words[i+1], fmt.Sprintf("%s: the interpreter in its #! line is missing: %s is not in %s",
			path, words[i+1], Path)
	}
	return "", ""
}

// compatibleArch maps an architecture to the other one that its kernel can run.
var compatibleArch = map[elf.Machine]elf.Machine{elf.EM_X86_64: elf.EM_386, elf.EM_AARCH64: elf.EM_ARM}

// checkELF explains why an ELF binary cannot run on this machine.
func checkELF(path string, f *os.File) (where, reason string) {
	program, err := elf.NewFile(f)
	if err != nil {
		return "", ""
	}
	self, err := elf.Open("/proc/self/exe")
	if err != nil {
		return "", ""
	}
	defer self.Close()
	if program.Machine != self.Machine && program.Machine != compatibleArch[self.Machine] {
		if emulators, _ := filepath.Glob("/proc/sys/fs/binfmt_misc/qemu-*"); len(emulators) > 0 {
			return "", ""
		}
		return path, fmt.Sprintf("%s is built for a different architecture (%v, this node is %v): install the build for this node",
			path, program.Machine, self.Machine)
	}

	for _, p := range program.Progs {
		if p.Type != elf.PT_INTERP || p.Filesz > 4096 {
			continue
		}
		name := make([]byte, p.Filesz)
		if _, err := p.ReadAt(name, 0); err != nil {
			return "", ""
		}
		if loader := strings.TrimRight(string(name), "\x00"); !isExecutable(loader) {
			return loader, fmt.Sprintf("%s needs %s, which is not installed on this node: install the C library that it was built for",
				path, loader)
		}
	}
	return "", ""
}
