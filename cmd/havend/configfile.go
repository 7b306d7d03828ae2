package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/heartbeat"
	"haven/internal/atomicfile"
	"haven/internal/process"
)

// fileInterval is how often the file is compared with the configuration in force, and a failed
// write is retried.
const fileInterval = time.Second

// configFile keeps this node's file in line with the configuration in force, and reports what is
// really on the disk. Only run touches the disk, so a disk that hangs holds nothing else up.
type configFile struct {
	settings *settings
	node     string
	log      *slog.Logger
	report   func(api.FileStatus) // called after each change of status; must not block

	configured atomic.Pointer[protocol.Configured]
	found      atomic.Pointer[api.FileStatus]
	wake       chan struct{}
	calls      chan func()

	// Only run uses the rest.
	followed string // the digest that was in force at the last check
	due      bool   // a file that is missing or earlier is to be replaced, whoever has made it so
	// origin is the digest that the file had when it was last in force: what an edit was made to. It
	// is kept in the state directory, because the edit may be reloaded after a reboot.
	origin          string
	content, digest string // of the file at the last check; digest is empty if it was unusable
	discard         bool   // an operator has asked to replace that content
	stamp           stamp  // of the file with that content
	refusal         string // why a reload of that content was refused
}

func newConfigFile(s *settings, node string, log *slog.Logger, report func(api.FileStatus)) *configFile {
	f := &configFile{settings: s, node: node, log: log, report: report, wake: make(chan struct{}, 1), calls: make(chan func())}
	f.configured.Store(new(protocol.Configured))
	f.found.Store(new(api.FileStatus))
	return f
}

// follow sets the configuration in force. It does not block.
func (f *configFile) follow(c protocol.Configured) {
	if c.Public {
		c.Text = config.WitnessFile(c.PublicConfig)
	}
	f.configured.Store(&c)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// inForce returns the configuration in force. It is zero while there is no cluster.
func (f *configFile) inForce() protocol.Configured { return *f.configured.Load() }

// status returns the result of the last check.
func (f *configFile) status() api.FileStatus { return *f.found.Load() }

// run checks the file until ctx ends.
func (f *configFile) run(ctx context.Context) {
	b, _ := os.ReadFile(f.originFile()) // if it is lost, the file counts as unedited
	f.origin = string(b)
	for f.check(); ctx.Err() == nil; f.check() { // a last check at the end: the file of a removed node changes just before
		select {
		case <-ctx.Done():
		case <-time.After(process.UntilTick(fileInterval)):
		case <-f.wake:
		case call := <-f.calls:
			call()
		}
	}
}

// do has run call step between two checks, and waits for that, at most askTime.
func (f *configFile) do(ctx context.Context, step func()) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	done := make(chan struct{})
	select {
	case f.calls <- func() { f.check(); step(); f.check(); close(done) }:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the disk with %s or %s has not answered within %v: try again", f.path(), f.settings.stateDir, askTime)
	}
}

// await waits for a check. This and the next three methods give up silently: the status shows the rest.
func (f *configFile) await(ctx context.Context) { _ = f.do(ctx, func() {}) }

// repair replaces the file if it is missing or an earlier configuration.
func (f *configFile) repair(ctx context.Context) { _ = f.do(ctx, func() { f.due = true }) }

// accepted notes that the cluster has taken the file with this digest.
func (f *configFile) accepted(ctx context.Context, digest string) {
	_ = f.do(ctx, func() {
		f.setOrigin(digest)
		f.refusal = ""
		f.discard = false
	})
}

// refused notes why a reload has failed. The status shows that until the file changes.
func (f *configFile) refused(ctx context.Context, why string) {
	_ = f.do(ctx, func() { f.refusal = why })
}

// base returns the digest of the configuration that the file is, or is an edit of.
func (f *configFile) base(ctx context.Context) (string, error) {
	var origin string
	if err := f.do(ctx, func() { origin = f.origin }); err != nil {
		return "", err
	}
	return origin, nil
}

// restore replaces the file, whatever it has. It returns where the old content is kept, if anywhere.
func (f *configFile) restore(ctx context.Context) (string, error) {
	var old string
	var failed error
	err := f.do(ctx, func() {
		switch in := f.inForce(); {
		case in.Digest == "":
			failed = errors.New("there is no cluster yet, and so no configuration in force")
		case f.digest == in.Digest && (!in.Public || f.content == in.Text):
		case f.byHand(in):
			failed = errors.New("heartbeat's files are not stored in the cluster: copy them from another node")
		default:
			old, failed = f.write(in)
			f.discard = failed != nil
		}
	})
	if err != nil {
		return "", err
	}
	return old, failed
}

// check looks at the file, replaces it if that is due, and reports its state.
func (f *configFile) check() {
	in := f.inForce()
	f.due = f.due || f.followed != "" && f.followed != in.Digest
	f.followed = in.Digest
	s := f.compare(in)
	// An operator's work is never overwritten: not an edit, and not an earlier file that has just been
	// put back in order to be reloaded.
	stale := s.State == api.FileEarlier && (f.due || f.digest == f.origin) || s.State == api.FileMissing && f.due
	f.due = (stale || f.discard && s.State != "") && !f.byHand(in)
	if f.due {
		if _, err := f.write(in); err != nil {
			s = api.FileStatus{State: api.FileUnwritten, Reason: rootCause(err).Error()}
		} else {
			s = f.compare(in)
			f.due = false
		}
	}
	if s.State != "" {
		s.Path, s.ByHand, s.Reason, s.Refused = f.path(), f.byHand(in), brief(s.Reason), brief(f.refusal)
	}
	if s == f.status() {
		return
	}
	if s.State == api.FileUnwritten {
		f.log.Error("the configuration in force cannot be written to this node's file; trying again every second", "file", s.Path, "error", s.Reason)
	}
	f.found.Store(&s)
	f.report(s)
}

// compare reads the file, and returns its State and Reason.
func (f *configFile) compare(in protocol.Configured) api.FileStatus {
	err := f.read()
	if err == nil && (f.digest == in.Digest || f.origin == "") {
		f.setOrigin(f.digest)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.settings.heartbeat == "":
		return api.FileStatus{State: api.FileMissing}
	case err != nil:
		return api.FileStatus{State: api.FileBroken, Reason: firstMistake(err)}
	case f.digest == in.Digest, f.digest == in.Pending, in.Digest == "" && f.digest == f.origin:
		return api.FileStatus{}
	case slices.Contains(in.Earlier, f.digest), in.Public && f.digest == f.origin:
		return api.FileStatus{State: api.FileEarlier}
	}
	return api.FileStatus{State: api.FileEdited}
}

// read sets content and digest. It reads and parses a valid file only once.
func (f *configFile) read() error {
	s := f.settings
	if s.heartbeat == "" && f.stamp.unchanged(s.config) && f.digest != "" {
		return nil
	}
	var text []byte
	var err error
	if s.heartbeat == "" {
		text, err = config.ReadLimited(s.config)
	} else {
		for _, name := range []string{"ha.cf", "haresources"} {
			b, _ := config.ReadLimited(filepath.Join(s.heartbeat, name)) // Load reports the error
			text = append(text, b...)
		}
	}
	if string(text) != f.content {
		f.content = string(text)
		f.digest = ""
		f.refusal = ""
		f.discard = false
	}
	if err != nil {
		f.stamp = stamp{}
	}
	if err != nil || f.digest != "" {
		return err
	}
	var l *config.Loaded
	if s.heartbeat == "" {
		l, err = config.Parse(s.config, text)
	} else {
		l, err = heartbeat.Load(s.heartbeat, heartbeat.Options{Node: f.node, SplitBrainAccepted: s.splitBrain != ""})
	}
	if err == nil {
		f.digest = ownDigest(l, f.node)
	}
	return err
}

// ownDigest is the digest of as much of a file as counts on a node. A witness may have been given all of it.
func ownDigest(l *config.Loaded, node string) string {
	if l.Cluster.IsWitness(node) {
		return l.Cluster.Public().Digest()
	}
	return l.Digest
}

// privateOnWitness warns of a witness that has been given more than the public part of the configuration.
func (f *configFile) privateOnWitness() (found []config.Problem) {
	if !f.inForce().Public {
		return nil
	}
	for _, path := range []string{f.settings.config, f.settings.config + ".old"} {
		if l, err := config.Load(path); err == nil && l.Digest != l.Cluster.Public().Digest() {
			found = append(found, config.Problem{
				What: fmt.Sprintf("%s has more than a witness needs: whoever takes %s can read the commands and passwords in it", path, f.node),
				Fix:  fmt.Sprintf("on %s: haven configure restore && rm %s.old", f.node, f.settings.config),
			})
		}
	}
	return found
}

func (f *configFile) write(in protocol.Configured) (old string, err error) {
	old, err = replaceConfig(f.settings.config, in.Text)
	if err == nil {
		f.setOrigin(in.Digest)
		f.log.Info("this node's file has been replaced by the configuration in force", "file", f.settings.config, "digest", in.Digest, "old", old)
	}
	return old, err
}

func (f *configFile) setOrigin(digest string) {
	if f.origin != digest {
		f.origin = digest
		// If an older digest stays on the disk, a reload after the next start is refused at worst.
		_ = atomicfile.Write(f.originFile(), []byte(digest), 0o600)
	}
}

func (f *configFile) originFile() string { return filepath.Join(f.settings.stateDir, "file-origin") }

func (f *configFile) path() string { return cmp.Or(f.settings.heartbeat, f.settings.config) }

func (f *configFile) byHand(in protocol.Configured) bool {
	return f.settings.heartbeat != "" || in.Text == ""
}

// firstMistake describes an error of loading in one line, without an excerpt: that may hold a password.
func firstMistake(err error) string {
	var mistakes config.Problems
	if errors.As(err, &mistakes) && len(mistakes) > 0 {
		return fmt.Sprintf("%s:%d: %s", mistakes[0].File, mistakes[0].Line, mistakes[0].What)
	}
	return err.Error()
}

// rootCause returns the innermost error. The outer ones name temporary files, which differ at each try.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// brief shortens a text to one short line, because it is sent with every heartbeat. It also hides
// passwords: an error may quote the file.
func brief(text string) string {
	const limit = 300
	text, _, _ = strings.Cut(config.HidePasswords(text), "\n")
	if len(text) > limit {
		return strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return text
}
