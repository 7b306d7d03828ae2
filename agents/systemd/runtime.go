package systemd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
)

// RuntimeFiles returns the PID files and runtime directories of the services that are running as resources on this
// node. systemd removes these paths when the services stop, so a standby does not have them. Without systemd the list
// is empty. A unit that cannot be inspected is skipped, so that it does not prevent the rehearsals of other groups.
func (u *Units) RuntimeFiles(ctx context.Context) (paths []string) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	dropIns, _ := filepath.Glob(u.dropIn("*.service")) // the pattern is well-formed
	t := u.session()
	defer t.dropConnection() // no later session could reuse the connection
	for _, dropIn := range dropIns {
		if text, err := os.ReadFile(dropIn); err != nil || !strings.Contains(string(text), serviceText) {
			continue // a unit that retains its Restart= setting is kept running on the standbys too
		}
		s, err := t.inspect(ctx, strings.TrimSuffix(filepath.Base(filepath.Dir(dropIn)), ".d"))
		if err == nil && !s.isDown() {
			paths = append(paths, s.RuntimeFiles...)
		}
	}
	return paths
}

// parseRuntimeFiles returns the paths that systemd removes when a service with these properties stops.
func parseRuntimeFiles(properties map[string]any) (paths []string) {
	if file, _ := properties["PIDFile"].(string); file != "" {
		paths = append(paths, file)
	}
	if properties["RuntimeDirectoryPreserve"] == "yes" {
		return paths
	}
	dirs, _ := properties["RuntimeDirectory"].([]string)
	for _, dir := range dirs {
		paths = append(paths, filepath.Join("/run", dir))
	}
	return paths
}
