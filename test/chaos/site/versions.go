package site

import (
	"fmt"
	"os"
	"path/filepath"
)

// This file lets the machines of a site run different versions of Haven.

// Version is one of the two sets of programs that a site with Spec.Released has.
type Version string

const (
	// Current is the version in Spec.Bin. Every machine has it installed at first.
	Current Version = "current"
	// Released is the version in Spec.Released.
	Released Version = "released"
)

// havenPrograms are the files that a package of Haven replaces.
var havenPrograms = []string{havend, haven}

// storedPath returns where a machine keeps this version of one of havenPrograms.
func (v Version) storedPath(program string) string { return program + "." + string(v) }

// programs returns the files of this machine that hold Haven's programs, by their paths on a machine of the site.
func (s Spec) programs() map[string]string {
	files := map[string]string{}
	if s.Bin == "" {
		return files
	}
	for _, program := range havenPrograms {
		name := filepath.Base(program)
		files[program] = filepath.Join(s.Bin, name)
		if s.Released != "" {
			files[Current.storedPath(program)] = filepath.Join(s.Bin, name)
			files[Released.storedPath(program)] = filepath.Join(s.Released, name)
		}
	}
	return files
}

// ChooseVersions makes the machine install the version that choose returns before each start of its daemon, whatever
// has caused the start. It needs Spec.Released. The calls of choose do not overlap, and must not use the machine.
func (m *Machine) ChooseVersions(choose func() Version) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.chooseVersion = choose
}

// installChosenVersion replaces Haven's programs atomically, as a package does. The caller holds m.mu.
func (m *Machine) installChosenVersion() error {
	if m.chooseVersion == nil {
		return nil
	}
	version := m.chooseVersion()
	if version == m.version {
		return nil
	}
	for _, program := range havenPrograms {
		if err := replaceWithLink(m.Path(program), m.Path(version.storedPath(program))); err != nil {
			return fmt.Errorf("install the %s version on %s: %w", version, m, err)
		}
	}
	m.version = version
	return nil
}

// replaceWithLink makes path a hard link to source.
func replaceWithLink(path, source string) error {
	temporary := path + ".new"
	if err := os.Link(source, temporary); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
