package resources

import (
	"context"

	"haven/config"
)

// Exports what the loop in standby_loop.go calls, for the external tests.

type StandbyResource = standbyResource

func (m *Manager) Idle() <-chan struct{}                 { return m.standbys.idle }
func (m *Manager) InStandby() ([]StandbyResource, error) { return m.readStandbyRecords() }

func (m *Manager) StandBy(ctx context.Context, group string, r config.Resource) (bool, error) {
	return m.standBy(ctx, group, r)
}

func (m *Manager) Retire(ctx context.Context, s StandbyResource) (bool, error) {
	return m.retire(ctx, s)
}

// StallRenewals does what is due, and then blocks all renewals until the function returns.
func (m *Manager) StallRenewals(during func()) {
	m.renewer.runDue(m.base)
	m.renewer.mu.Lock()
	defer m.renewer.mu.Unlock()
	during()
}
