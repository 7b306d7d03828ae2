package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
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
	return control.Rotated{Key: "0123456789ab", Machines: []string{"n1", "w1"}, LeftOut: []string{"n2"}}, nil
}

func TestKey(t *testing.T) {
	x, dir := newFixture(t, office()), t.TempDir()
	x.socket = controltest.Serve(t, rotating{x.daemon}, x.journal)
	keys, text := key.Keys{key.New()}, ""
	if err := keys.Write(filepath.Join(dir, "key")); err != nil {
		t.Fatal(err)
	}
	t.Run("printed", func(t *testing.T) {
		t.Chdir(dir)
		text = x.show(t, "key rotate", "key rotate --force", "--json key rotate --force",
			"key witness w1.key --from key", "--json key witness w1.key --from key", "key witness key --from key")
	})
	golden(t, "key", text)
	if got := x.show(t, "--dir "+dir+" key witness -"); !strings.Contains(got, string(keys.Witness().Text())) {
		t.Errorf("not from the key in --dir: %s", got)
	}
	if got, err := key.Read(filepath.Join(dir, "w1.key")); err != nil || !slices.Equal(got, keys.Witness()) {
		t.Errorf("%v, %v", got, err)
	}
}
