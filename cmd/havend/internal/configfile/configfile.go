// Package configfile keeps a node's haven.toml in sync with the cluster's configuration, without overwriting
// an operator's edits.
package configfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/heartbeat"
	"haven/config/redact"
	"haven/internal/filewatch"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

// retryInterval is how often a file that differs from the active configuration is checked again, and a failed write is
// retried.
const retryInterval = time.Second

// diskTimeout is how long a caller waits for the goroutine that accesses the disk.
const diskTimeout = 3 * time.Second

// Options says where this node's configuration is.
type Options struct {
	Path               string // of haven.toml
	HeartbeatDir       string // if set, ha.cf and haresources in this directory are used instead, and never written
	SplitBrainAccepted bool   // for Heartbeat's files
	StateDir           string
}

// File keeps this node's file in sync with the active configuration, and reports what is really on
// the disk. Only Run accesses the disk, so a disk that hangs blocks nothing else. It is safe for concurrent use.
type File struct {
	options Options
	node    string
	log     *slog.Logger
	report  func(...problem.Problem) // see New

	configured atomic.Pointer[protocol.Configured]
	lastStatus atomic.Pointer[Status]
	wake       chan struct{}
	calls      chan func()

	// Only Run uses the remaining fields.
	lastActive string // the digest that was active at the last check
	lastText   string // the text that was active at the last check
	replaceDue bool   // a missing or outdated file is to be replaced, whatever the cause
	// origin is the digest that the file had when it was last active: the base of an edit. It
	// is kept in the state directory, because the edit may be reloaded after a reboot.
	origin  string
	content string  // of the file at the last check
	digest  string  // the digest of content; empty if content is invalid
	discard bool    // an operator has asked to replace that content
	stamp   stamp   // of the file with that content
	refusal refusal // of a reload of that content
}

// refusal is why a reload has failed. Only details may quote the file.
type refusal struct {
	headline string
	details  api.Output
}

// New returns the file of a node. report gets the file's problem, or nothing, after each change. It must not block.
func New(o Options, node string, log *slog.Logger, report func(...problem.Problem)) *File {
	f := &File{
		options: o,
		node:    node,
		log:     log,
		report:  report,
		wake:    make(chan struct{}, 1),
		calls:   make(chan func()),
	}
	f.configured.Store(new(protocol.Configured))
	f.lastStatus.Store(new(Status))
	return f
}

// SetActive sets the active configuration. It does not block.
func (f *File) SetActive(c protocol.Configured) {
	if c.Public {
		c.Text = haventoml.WitnessFile(c.PublicConfig)
	}
	f.configured.Store(&c)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Active returns the active configuration. It is zero while there is no cluster.
func (f *File) Active() protocol.Configured { return *f.configured.Load() }

// Status returns the result of the last check.
func (f *File) Status() Status { return *f.lastStatus.Load() }

// Run checks the file until ctx ends.
func (f *File) Run(ctx context.Context) {
	// If this record is absent or damaged, the configuration file counts as unedited. Replacing it leaves a backup.
	b, _ := f.originFile().Read()
	f.origin = string(b)
	f.check()
	edited := filewatch.Ticks(ctx, filewatch.Edits, f.watchedPaths()...)
	for ctx.Err() == nil {
		var retry <-chan time.Time
		if f.Status().State != "" {
			retry = time.After(process.UntilTick(retryInterval))
		}
		select {
		case <-ctx.Done():
		case <-edited:
		case <-retry:
		case <-f.wake:
		case call := <-f.calls:
			call()
		}
		f.check() // also when ctx has ended: the file of a removed node changes just before the daemon exits
	}
}

// watchedPaths returns the paths to watch for edits. The file may be a link into another directory.
func (f *File) watchedPaths() []string {
	if f.options.HeartbeatDir != "" {
		return []string{f.options.HeartbeatDir}
	}
	return []string{filepath.Dir(f.options.Path), f.options.Path}
}

// do calls step on the goroutine of Run, between two checks. It waits at most diskTimeout.
func (f *File) do(ctx context.Context, step func()) error {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()

	done := make(chan struct{})
	call := func() {
		f.check()
		step()
		f.check()
		close(done)
	}
	select {
	case f.calls <- call:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the disk with %s or %s has not responded within %v: try again",
			f.path(), f.options.StateDir, diskTimeout)
	}
}

// Sync waits for a check. Like the next three methods it ignores a timeout: the status shows the outcome.
func (f *File) Sync(ctx context.Context) { _ = f.do(ctx, func() {}) }

// Repair replaces the file if it is missing or an earlier configuration.
func (f *File) Repair(ctx context.Context) { _ = f.do(ctx, func() { f.replaceDue = true }) }

// MarkAccepted records that the cluster has accepted the file with this digest.
func (f *File) MarkAccepted(ctx context.Context, digest string) {
	_ = f.do(ctx, func() {
		f.setOrigin(digest)
		f.refusal = refusal{}
		f.discard = false
	})
}

// MarkRefused records why a reload has failed. The status shows the reason until the file changes. Read-only users see
// the headline, so the headline must not quote the file.
func (f *File) MarkRefused(ctx context.Context, headline string, details api.Output) {
	_ = f.do(ctx, func() { f.refusal = refusal{headline, details} })
}

// Base returns the digest of the configuration that the file contains, or contained before it was edited.
func (f *File) Base(ctx context.Context) (string, error) {
	var origin string
	if err := f.do(ctx, func() { origin = f.origin }); err != nil {
		return "", err
	}
	return origin, nil
}

// Discard replaces the file unconditionally. It returns the path of the backup, if it has made one.
func (f *File) Discard(ctx context.Context) (string, error) {
	var old string
	var failed error
	err := f.do(ctx, func() {
		switch in := f.Active(); {
		case in.Digest == "":
			failed = errors.New("the cluster has not formed yet, so there is no active configuration")
		case f.digest == in.Digest && (f.content == in.Text || f.isManual(in)):
			// The file is up to date.
		case f.isManual(in):
			failed = errors.New("the cluster does not store Heartbeat's files: copy them from another node")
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

// check reads the file, replaces it if it is stale, and reports its state.
func (f *File) check() {
	in := f.Active()
	if f.lastActive != "" && f.lastActive != in.Digest {
		f.replaceDue = true
	}
	s := f.compare(in)
	oldComments := f.hasOldComments(in)
	f.lastActive = in.Digest
	f.lastText = in.Text

	discard := f.discard && s.State != ""
	f.replaceDue = (f.isStale(s.State) || oldComments || discard) && !f.isManual(in)
	if f.replaceDue {
		if _, err := f.write(in); err != nil {
			s = Status{State: api.FileUnwritten, Cause: rootCause(err).Error(), Reason: api.Output(rootCause(err).Error())}
		} else {
			s = f.compare(in)
			f.replaceDue = false
		}
	}

	if s.State != "" {
		s.Manual = f.isManual(in)
		s.Reason = api.Output(shorten(string(s.Reason)))
		s.Refusal = shorten(f.refusal.headline)
		s.Refused = api.Output(shorten(string(f.refusal.details)))
	}
	if s == f.Status() {
		return
	}
	if s.State == api.FileUnwritten {
		f.log.Error("failed to write the active configuration to this node's file; retrying every second",
			"file", f.path(), "error", s.Reason)
	}
	f.lastStatus.Store(&s)
	if s.State == "" {
		f.report()
	} else {
		f.report(f.explain(s))
	}
}

// isStale reports whether a file in this state may be replaced. An operator's work is never overwritten:
// neither an edit, nor an earlier file that has just been put back in order to be reloaded.
func (f *File) isStale(state api.FileState) bool {
	switch state {
	case api.FileEarlier:
		return f.replaceDue || f.digest == f.origin
	case api.FileMissing:
		return f.replaceDue
	}
	return false
}

// hasOldComments reports whether the file differs from the active configuration only in comments and layout, because a
// new version has changed only comments and layout. That is so if the active text has just changed, or if the file has
// the text of a stored version.
func (f *File) hasOldComments(in protocol.Configured) bool {
	if f.digest != in.Digest || f.content == in.Text {
		return false
	}
	justChanged := f.lastActive == in.Digest && f.lastText != in.Text
	return justChanged || f.isStored(in)
}

// isStored reports whether the cluster has a version with exactly the file's content.
func (f *File) isStored(in protocol.Configured) bool {
	return slices.ContainsFunc(in.Versions, func(v api.ConfigVersion) bool { return v.Text == f.content })
}

// compare reads the file, and returns its State, Cause and Reason.
func (f *File) compare(in protocol.Configured) Status {
	err := f.read()
	if err == nil && (f.digest == in.Digest || f.origin == "") {
		f.setOrigin(f.digest)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.options.HeartbeatDir == "":
		return Status{State: api.FileMissing}
	case err != nil:
		return Status{State: api.FileBroken, Cause: LocateError(err), Reason: api.Output(FirstError(err))}
	case f.digest == in.Digest, f.digest == in.Pending, in.Digest == "" && f.digest == f.origin:
		return Status{}
	case slices.Contains(in.Earlier, f.digest), in.Public && f.digest == f.origin:
		return Status{State: api.FileEarlier}
	}
	return Status{State: api.FileEdited}
}

// read sets content and digest. It reads and parses a valid file only once.
func (f *File) read() error {
	s := f.options
	if s.HeartbeatDir == "" {
		unchanged := f.stamp.unchanged(s.Path)
		if unchanged && f.digest != "" {
			return nil
		}
		if !unchanged {
			makePrivate(f.log, s.Path) // whatever it contains: see writePrivate
		}
	}

	var text []byte
	var err error
	if s.HeartbeatDir == "" {
		text, err = config.ReadLimited(s.Path)
	} else {
		for _, name := range []string{"ha.cf", "haresources"} {
			b, _ := config.ReadLimited(filepath.Join(s.HeartbeatDir, name)) // Load reports the error
			text = append(text, b...)
		}
	}
	if string(text) != f.content {
		f.content = string(text)
		f.digest = ""
		f.refusal = refusal{}
		f.discard = false
	}
	if err != nil {
		f.stamp = stamp{}
		return err
	}
	if in := f.Active(); f.digest == "" && !f.isManual(in) && f.content == in.Text {
		f.digest = in.Digest // the cluster has read this very text
	}
	if f.digest != "" {
		return nil
	}

	var l *haventoml.Loaded
	if s.HeartbeatDir == "" {
		l, err = haventoml.Parse(s.Path, text)
	} else {
		l, err = heartbeat.Load(s.HeartbeatDir, heartbeat.Options{Node: f.node, SplitBrainAccepted: s.SplitBrainAccepted})
	}
	if err != nil {
		return err
	}
	f.digest = DigestFor(l, f.node)
	if s.HeartbeatDir != "" {
		ProtectPasswords(f.log, &l.Cluster, l.Source.Files...)
	}
	return nil
}

// DigestFor returns the digest of the part of a file that applies to a node. On a witness that is the public part.
func DigestFor(l *haventoml.Loaded, node string) string {
	if l.Cluster.IsWitness(node) {
		return l.Cluster.Public().Digest()
	}
	return l.Digest
}

// CheckWitnessSecrets warns of a witness that has been given more than the public part of the configuration.
func (f *File) CheckWitnessSecrets() (found []problem.Problem) {
	if !f.Active().Public {
		return nil
	}
	if l, err := haventoml.Load(f.options.Path); err == nil && l.Digest != l.Cluster.Public().Digest() {
		found = append(found, problem.Problem{
			Headline: fmt.Sprintf("%s contains settings that a witness does not need: "+
				"an intruder on %s could read the commands and passwords in the file", f.options.Path, f.node),
			Fix: fmt.Sprintf("on %s: haven configure rollback current", f.node),
		})
	}
	return found
}

// write replaces the file. It keeps a backup only of what would otherwise be lost: edits that were never applied, or a
// configuration that was dropped when a partition healed. A witness keeps none, because it must not hold secrets.
func (f *File) write(in protocol.Configured) (old string, err error) {
	old, err = replaceConfig(f.options.Path, in.Text, !in.Public && !f.isStored(in))
	if err == nil {
		f.setOrigin(in.Digest)
		f.log.Info("wrote the active configuration to this node's file", "file", f.options.Path, "digest", in.Digest, "backup", old)
	}
	return old, err
}

func (f *File) setOrigin(digest string) {
	if f.origin != digest {
		f.origin = digest
		// If an older digest stays on the disk, a reload after the next start is refused at worst.
		_ = f.originFile().Write([]byte(digest))
	}
}

func (f *File) originFile() nodefile.File {
	return nodefile.Durable(filepath.Join(f.options.StateDir, "file-origin"))
}

func (f *File) path() string { return cmp.Or(f.options.HeartbeatDir, f.options.Path) }

// isManual reports whether only an operator can update the file, because the cluster does not store its text.
func (f *File) isManual(in protocol.Configured) bool {
	return f.options.HeartbeatDir != "" || in.Text == ""
}

// FirstError describes a load error in one line, without an excerpt, because an excerpt may hold a password.
func FirstError(err error) string {
	var problems problem.List
	if errors.As(err, &problems) && len(problems) > 0 {
		return fmt.Sprintf("%s:%d: %s", problems[0].File, problems[0].Line, problems[0].Headline)
	}
	return err.Error()
}

// LocateError describes a load error without any text of the file, which even FirstError may quote.
func LocateError(err error) string {
	var problems problem.List
	if errors.As(err, &problems) && len(problems) > 0 && problems[0].Line > 0 {
		return fmt.Sprintf("%s has an error in line %d", filepath.Base(problems[0].File), problems[0].Line)
	}
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		return "the file cannot be read: " + failure.Err.Error()
	}
	return "the file is invalid or unreadable"
}

// rootCause returns the innermost error. The outer ones name temporary files, which differ at each try.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// shorten shortens a text to one short line, for the status. It also hides
// passwords: an error may quote the file.
func shorten(text string) string {
	const limit = 300
	text, _, _ = strings.Cut(redact.HidePasswords(text), "\n")
	return phrase.Truncate(text, limit)
}
