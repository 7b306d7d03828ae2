package resources

import (
	"errors"
	"os"

	"haven/agents"
	"haven/process"
)

// A remnant is the leftover of an operation that could not be ended. While it exists the
// resource's state is unknown: a hung mount, for example, may complete right after a check
// found nothing.
type remnant struct {
	scope    process.Scope
	record   string               // removed when it has ended
	returned <-chan agents.Report // nil: the agent has returned
}

var errNotReturned = errors.New("an earlier operation's agent has not returned")

func (r *remnant) end() error {
	if r.returned != nil {
		select {
		case <-r.returned:
			r.returned = nil // the report comes only once, and the kill may need a retry
		default:
			return errNotReturned
		}
	}
	if err := kill(r.scope); err != nil {
		return err
	}
	_ = os.Remove(r.record)
	return nil
}

// remember keeps a remnant of a resource's operation.
func (m *Manager) remember(key string, r remnant) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.remnants == nil {
		m.remnants = map[string][]remnant{}
	}
	m.remnants[key] = append(m.remnants[key], r)
}

// endRemnants retries ending the remnants of a resource's earlier operations.
func (m *Manager) endRemnants(key string) error {
	m.mu.Lock()
	list := m.remnants[key]
	delete(m.remnants, key)
	m.mu.Unlock()
	var errs []error
	for _, r := range list {
		if err := r.end(); err != nil {
			errs = append(errs, err)
			m.remember(key, r)
		}
	}
	return errors.Join(errs...)
}
