package standard

import (
	"fmt"
	"testing"

	"haven/test/repository/pinned"
)

// The names of the native agents, their parameters and defaults are part of what a haven.toml means.
func TestPinned(t *testing.T) {
	empty := t.TempDir()
	r := New(Options{Dir: empty, ResourceDirs: []string{empty}, InitDir: empty, SystemdRoot: empty, OCFRoot: empty})
	var today []string
	for _, name := range r.Names() {
		info, err := r.Info(name)
		if err != nil {
			t.Fatal(err)
		}
		m := info.Metadata
		today = append(today, fmt.Sprintf("%s: address %t, storage %t", name, m.Address, m.Exclusive))
		for _, alias := range m.Aliases {
			today = append(today, name+" is also "+alias)
		}
		for _, p := range m.Params {
			today = append(today, fmt.Sprintf("%s: %s = %q", name, p.Name, p.Default))
		}
	}
	pinned.Lines(t, "agents.txt", today)
}
