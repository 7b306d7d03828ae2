package main

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"haven/control"
	"haven/internal/atomicfile"
	"haven/membership/store"
)

// removedFile returns the path of the file that marks this node as removed from its cluster.
func (s *Settings) removedFile() string { return filepath.Join(s.stateDir, control.RemovedFile) }

// shutDownRemoved stops the daemon of a removed node permanently. A restarted daemon might reach no other node,
// and would then start the groups that its store assigns to it.
func (d *daemon) shutDownRemoved(reason string) error {
	text := reason + ". To join a cluster again: haven leave, then haven join; or empty " + d.settings.stateDir
	if err := atomicfile.WriteSynced(d.settings.removedFile(), []byte(text+"\n"), 0o600, os.Geteuid(), os.Getegid()); err != nil {
		d.log.Error("cannot note that this node has been removed: systemctl disable "+cmp.Or(d.unit, "havend"), "error", err)
	}
	d.admission.wakeLeave()
	_ = d.shutDown(reason)
	return PermanentError{Err: errors.New(text)}
}

// CheckRemoved returns the error with which the daemon of a removed node has ended, if its store is still there.
func (s *Settings) CheckRemoved() error {
	text, err := os.ReadFile(s.removedFile())
	if err != nil {
		return nil
	}
	if !store.Exists(s.stateDir) {
		return os.Remove(s.removedFile())
	}
	return PermanentError{Err: errors.New(strings.TrimSpace(string(text)))}
}
