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
