package scenario

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// installingLab is a lab of one host, which records each daemon that it gets.
type installingLab struct {
	fakeHost
	daemons []string
}

func (l *installingLab) Host(string) (Host, error) { return l, nil }
func (l *installingLab) Close() error              { return nil }

func (l *installingLab) Put(_ context.Context, path string, content []byte, _ fs.FileMode) error {
	if path == havendFile {
		l.daemons = append(l.daemons, string(content))
	}
	return nil
}

func TestMembersChangeTheirVersion(t *testing.T) {
	s, err := Parse("x.txt", "lab namespaces\nnodes n1\nfrom 0.6.0\nupgrade n1\ndowngrade n1\n")
	if err != nil {
		t.Fatal(err)
	}
	player := &Player{Programs: Programs{Havend: []byte("current")}, Repository: t.TempDir(), Out: io.Discard}
	l := &installingLab{fakeHost: fakeHost{&fakeLab{}, "n1"}}
	if err := player.Play(t.Context(), s, l); err == nil || !strings.Contains(err.Error(), "make -C test releases") {
		t.Fatalf("without the release's programs, got %v, want advice on how to build them", err)
	}

	dir := filepath.Join(player.Repository, "bin/v0.6.0")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"havend", "haven"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("released"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := player.Play(t.Context(), s, l); err != nil {
		t.Fatal(err)
	}
	if want := []string{"released", "current", "released"}; !slices.Equal(l.daemons, want) {
		t.Errorf("got the daemons %q, want %q", l.daemons, want)
	}
}

func TestWrongVersionsAreRefused(t *testing.T) {
	for _, line := range []string{"downgrade n1", "from previous", "from"} {
		if _, err := Parse("x.txt", "lab namespaces\nnodes n1\n"+line+"\n"); err == nil {
			t.Errorf("%q was accepted", line)
		}
	}
}
