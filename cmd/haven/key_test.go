package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config/key"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// rotating is a daemon whose peer n2 is away.
type rotating struct{ server.Daemon }

func (rotating) RotateKey(_ context.Context, _ string, force bool, progress func(string)) (control.Rotated, error) {
	if !force {
		return control.Rotated{}, control.Errorf(api.CodeUnsafe, "away: n2")
	}
	progress("3/3 the old key is dropped on n1, w1")
	return control.Rotated{Key: "0123456789ab", Machines: []string{"n1", "w1"}, Skipped: []string{"n2"}}, nil
}

func TestKey(t *testing.T) {
	x, dir := clitest.NewFixture(t, clitest.Office()), t.TempDir()
	x.Socket = controltest.Serve(t, rotating{x.Daemon}, x.Journal)
	keys, text := key.Keys{key.New()}, ""
	if err := keys.Write(filepath.Join(dir, "key")); err != nil {
		t.Fatal(err)
	}
	t.Run("printed", func(t *testing.T) {
		t.Chdir(dir)
		text = x.Show(t, "key rotate", "key rotate --force", "--json key rotate --force",
			"key witness w1.key --from key", "--json key witness w1.key --from key", "key witness key --from key")
	})
	clitest.Golden(t, "key", text)
	if got := x.Show(t, "--dir "+dir+" key witness -"); !strings.Contains(got, string(keys.Witness().Text())) {
		t.Errorf("not from the key in --dir: %s", got)
	}
	if got, err := key.Read(filepath.Join(dir, "w1.key")); err != nil || !slices.Equal(got, keys.Witness()) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestKeyGenerate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	x := &clitest.Fixture{}
	if text, code := x.Haven(t, "key", "generate", path); code != 0 ||
		text != "created "+path+" with mode 0600: copy it to every node, but not to a witness; anyone who has it can act as a node\n" {
		t.Errorf("%d %q", code, text)
	}
	k, err := key.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if text, code := x.Haven(t, "key", "generate", path); code != 1 || !strings.Contains(text, "never overwritten") {
		t.Errorf("a second time: %d %q", code, text)
	}
	if again, err := key.Read(path); err != nil || again[0] != k[0] {
		t.Errorf("the key has changed: %v", err)
	}
}
