package systemd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/godbus/dbus/v5"
)

// refusingBus refuses to inspect a.service.
type refusingBus struct{ bus }

func (b refusingBus) Inspect(ctx context.Context, name string) (state, error) {
	if name == "a.service" {
		return state{}, dbus.Error{Name: "org.freedesktop.DBus.Error.InvalidArgs"}
	}
	return b.bus.Inspect(ctx, name)
}

func TestRuntimeFilesSkipsAUnitThatCannotBeInspected(t *testing.T) {
	w := newFakeSystemd(t)
	units := &Units{Root: w.root, dial: func(ctx context.Context) (bus, error) {
		b, err := w.dial(ctx)
		return refusingBus{b}, err
	}}
	for _, name := range []string{"a.service", "b.service"} {
		w.put(&unit{ID: name, Active: "active", RuntimeFiles: []string{"/run/" + name}})
		if err := os.MkdirAll(filepath.Dir(units.dropIn(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(units.dropIn(name), []byte(serviceText), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := units.RuntimeFiles(t.Context()); !slices.Equal(got, []string{"/run/b.service"}) {
		t.Errorf("got %v, want the files of b.service", got)
	}
}
