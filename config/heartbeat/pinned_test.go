package heartbeat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"haven/test/repository/pinned"
)

// Heartbeat's files mean the same, and give the same digest and keys.
func TestPinned(t *testing.T) {
	var today []string
	for _, path := range pinned.Files(t, "ha.cf") {
		dir := t.TempDir() // git does not keep the mode that authkeys needs
		for _, name := range []string{"ha.cf", "haresources", "authkeys"} {
			if err := os.WriteFile(filepath.Join(dir, name), pinned.Read(t, filepath.Join(filepath.Dir(path), name)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		l, err := Load(dir, Options{Node: "n1", Network: machine("n1 10.0.0.11\nn2 10.0.0.12", "eth0 10.0.0.11/24")})
		if err != nil {
			t.Fatal(err)
		}
		keys, err := Keys(dir)
		if err != nil {
			t.Fatal(err)
		}
		today = append(today, pinned.Flatten(t, pinned.Name(path), l.Cluster)...)
		today = append(today, pinned.Name(path)+" has the digest "+l.Digest, fmt.Sprintf("%s has the keys %x", pinned.Name(path), keys))
	}
	pinned.Lines(t, "meaning.txt", today)
}
