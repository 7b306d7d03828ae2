package configfile

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config/haventoml"
	"haven/problem"
)

const (
	fileOne   = "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n"
	fileTwo   = fileOne + "[groups]\nweb = \"n1 10.0.0.100\"\n"
	fileOther = fileOne + "[groups]\nftp = \"n1 10.0.0.101\"\n"
)

// TestFileStatusHasNoPassword: this node's status takes the result directly, and not from the core.
func TestFileStatusHasNoPassword(t *testing.T) {
	k := newKeptFile(t)
	k.put(fileOther)
	k.MarkRefused(t.Context(), "it has an error", "cannot use mysql::password=CANARY")
	if got, want := string(k.Status().Refused), "cannot use mysql::password=REMOVED"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCauseDoesNotQuoteTheFile(t *testing.T) {
	k := newKeptFile(t)
	k.put("CANARY = 1\n" + fileOne)
	k.Sync(t.Context())
	if got, want := k.Status().Cause, "haven.toml has an error in line 1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// keptFile is a File that runs, with fileOne in force and on the disk.
type keptFile struct {
	*File
	t    *testing.T
	stop func()
}

func newKeptFile(t *testing.T) *keptFile {
	k := &keptFile{t: t, File: &File{options: Options{Path: filepath.Join(t.TempDir(), "haven.toml"), StateDir: t.TempDir()}}}
	k.put(fileOne)
	k.start(fileOne)
	return k
}

// start is the start of a daemon whose store has these configurations, the one in force first.
func (k *keptFile) start(texts ...string) {
	if k.stop != nil {
		k.stop()
	}
	k.File = New(k.options, "n1", slog.New(slog.DiscardHandler), func(...problem.Problem) {})
	ctx, cancel := context.WithCancel(k.t.Context())
	var running sync.WaitGroup
	file := k.File
	running.Go(func() { file.Run(ctx) })
	k.stop = func() { cancel(); running.Wait() }
	k.t.Cleanup(k.stop)
	k.apply(texts...)
}

func (k *keptFile) digestOf(text string) string {
	l, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		k.t.Fatal(err)
	}
	return l.Digest
}

func (k *keptFile) apply(texts ...string) {
	c := protocol.Configured{Digest: k.digestOf(texts[0]), Text: texts[0]}
	for _, text := range texts[1:] {
		c.Earlier = append(c.Earlier, k.digestOf(text))
	}
	for _, text := range slices.Backward(texts) {
		c.Versions = append(c.Versions, api.ConfigVersion{Text: text})
	}
	k.SetActive(c)
	k.Sync(k.t.Context())
}

// put changes the file as an operator does; an empty text removes it.
func (k *keptFile) put(text string) {
	var err error
	if text == "" {
		err = os.Remove(k.options.Path)
	} else {
		err = writePrivate(k.options.Path, text)
	}
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k *keptFile) want(text string, state api.FileState) {
	k.t.Helper()
	k.Sync(k.t.Context())
	if b, _ := os.ReadFile(k.options.Path); string(b) != text || k.Status().State != state {
		k.t.Fatalf("the file has %q and is %+v, want %q and %q", b, k.Status(), text, state)
	}
}

// A new configuration replaces the file, unless that has been edited. Discard fixes every state.
func TestFileFollowsTheConfiguration(t *testing.T) {
	for _, c := range []struct {
		name, there   string
		before, after api.FileState
	}{
		{"as it was", fileOne, "", ""},
		{"comment added", "# mine\n" + fileOne, "", ""},
		{"already up to date", fileTwo, api.FileEdited, ""},
		{"missing", "", api.FileMissing, ""},
		{"another group", fileOther, api.FileEdited, api.FileEdited},
		{"half written", fileOne + "[groups", api.FileBroken, api.FileBroken},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newKeptFile(t)
			k.put(c.there)
			k.want(c.there, c.before)
			k.apply(fileTwo, fileOne)
			k.Repair(t.Context())
			if c.after != "" {
				k.want(c.there, c.after)
				old, err := k.Discard(t.Context())
				if b, _ := os.ReadFile(old); err != nil || string(b) != c.there {
					t.Errorf("Discard keeps %q in %q: %v", b, old, err)
				}
			}
			k.want(fileTwo, "")
		})
	}
}

// A version that changes only comments reaches the file too, also after downtime. A stored version needs no backup.
func TestFileFollowsComments(t *testing.T) {
	k := newKeptFile(t)
	first, second := "# first\n"+fileOne, "# second\n"+fileOne
	k.apply(first, fileOne)
	k.want(first, "")
	k.start(second, first, fileOne)
	k.want(second, "")
	if _, err := os.Stat(k.options.Path + backupSuffix); err == nil {
		t.Error("there is a backup of a stored version")
	}
}

// An earlier file that an operator has put back stays, so that it can be reloaded.
func TestEarlierFileThatWasPutBack(t *testing.T) {
	k := newKeptFile(t)
	k.apply(fileTwo, fileOne)
	k.put(fileOne)
	k.want(fileOne, api.FileEarlier)
	k.start(fileTwo, fileOne)
	k.want(fileOne, api.FileEarlier)
	k.Repair(t.Context())
	k.want(fileTwo, "")
}

// The base of an edit is what the file was before, also after a restart.
func TestBaseOfAnEdit(t *testing.T) {
	k := newKeptFile(t)
	k.put(fileOther)
	k.apply(fileTwo, fileOne)
	k.start(fileTwo, fileOne)
	if base, err := k.Base(t.Context()); err != nil || base != k.digestOf(fileOne) {
		t.Errorf("the base is %q, %v", base, err)
	}
	k.MarkRefused(t.Context(), "no", "because")
	if k.Status().Refusal != "no" || k.Status().Refused != "because" {
		t.Errorf("a refusal is not shown: %+v", k.Status())
	}
	k.put(fileTwo)
	if base, err := k.Base(t.Context()); err != nil || base != k.digestOf(fileTwo) || k.Status() != (Status{}) {
		t.Errorf("the base is %q, %v, and the file %+v", base, err, k.Status())
	}
}

func TestFileThatCannotBeWrittenIsRetried(t *testing.T) {
	k := newKeptFile(t)
	if err := os.Mkdir(k.options.Path+backupSuffix, 0o755); err != nil { // cannot be replaced by a file
		t.Fatal(err)
	}
	k.put("# mine\n" + fileOne)
	k.apply(fileTwo, fileOne)
	k.want("# mine\n"+fileOne, api.FileUnwritten)
	first := k.Status()
	k.start(fileTwo, fileOne)
	if k.Status() != first {
		t.Errorf("%+v, then %+v", first, k.Status())
	}
	if err := os.Remove(k.options.Path + backupSuffix); err != nil {
		t.Fatal(err)
	}
	k.want(fileTwo, "")
}

func TestHeartbeatsFilesAreNotRewritten(t *testing.T) {
	k := newKeptFile(t)
	k.stop()
	k.options.HeartbeatDir = t.TempDir()
	k.start(fileOne)
	k.apply(fileTwo, fileOne)
	if _, err := k.Discard(t.Context()); err == nil || !strings.Contains(err.Error(), "copy them") || !k.Status().Manual {
		t.Errorf("%v, %+v", err, k.Status())
	}
	if got := files(t, k.options.HeartbeatDir); len(got) != 0 {
		t.Error(got)
	}
}
