package resources

import (
	"context"
	"errors"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/config"
)

// Kill kills the processes of a group's resources in the background, all at the same time. It does not replace their
// stops, which may be in progress, and which alone say whether a resource has ended.
func (m *Manager) Kill(group string, resources []config.Resource) {
	for _, r := range resources {
		op := protocol.Operation{Group: group, Resource: r}
		m.unwatch(operationKey(op)) // the exit is no failure
		m.work.Go(func() {
			ctx, cancel := context.WithTimeout(m.base, defaultTimeout)
			defer cancel()
			if err := m.killResource(ctx, op); err != nil {
				m.options.Log.Error("cannot kill a resource; it may run on two nodes until its stop has ended",
					"group", group, "resource", r.Name, "error", err)
			}
		})
	}
}

// killResource kills the processes that the starts of a resource have left, and those that its agent knows.
func (m *Manager) killResource(ctx context.Context, op protocol.Operation) error {
	found, err := m.findAgent(ctx, op)
	if err != nil {
		return err
	}
	err = serviceOf(&m.options, op, found).kill()
	if killer, ok := m.wrap(found).(agents.Killer); ok {
		err = errors.Join(err, killer.Kill(ctx))
	}
	return err
}

// kill kills the recorded processes of the service.
func (s *service) kill() error {
	if s == nil {
		return nil
	}
	record, err := s.load()
	for _, processes := range record.Starts {
		err = errors.Join(err, kill(processes))
	}
	return err
}
