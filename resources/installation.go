package resources

import (
	"context"
	"sync"
	"time"

	"haven/cluster/protocol"
	"haven/internal/process"
)

// installationInterval is the time between two looks at the package managers.
const installationInterval = time.Second

// installation is what the core has been told of the package managers.
type installation struct {
	mu         sync.Mutex
	inProgress bool
}

// WatchInstallations reports when a package manager begins to change the package of a resource, and when it has finished,
// until the context ends.
func (m *Manager) WatchInstallations(ctx context.Context, isInProgress func() bool) {
	for process.Pause(ctx, process.UntilTick(installationInterval)) == nil {
		m.reportInstallation(isInProgress)
	}
}

// reportInstallation calls isInProgress under a lock, so that an older answer cannot overtake a newer one.
func (m *Manager) reportInstallation(isInProgress func() bool) {
	x := &m.installation
	x.mu.Lock()
	defer x.mu.Unlock()
	if now := isInProgress(); now != x.inProgress {
		x.inProgress = now
		m.options.Deliver(protocol.InstallationChanged{InProgress: now})
	}
}
