package resources

import (
	"errors"
	"os"

	"haven/agents"
	"haven/cluster/api"
	"haven/internal/diag"
	"haven/internal/process"
)

// A leftover is what remains of an operation that could not be ended. While a leftover exists, the resource's state is
// unknown: a hung mount, for example, may complete right after a check found nothing.
type leftover struct {
	scope    process.Scope
	record   string               // the path of the operation's record, which is removed when the leftover has ended
	returned <-chan agents.Report // nil: the agent has returned
	// readOnly marks a probe or monitor that the previous daemon left, or whose agent has reached a verdict. Such an
	// operation changes nothing and has not failed, so only a start or stop waits for it.
	readOnly bool
}

func isReadOnly(action api.Action) bool { return action == api.Monitor || action == api.Probe }

// isAlive reports whether a process of the leftover may still exist.
func (l *leftover) isAlive() bool {
	members, err := l.scope.Members()
	return err != nil || len(members) > 0
}

var errNotReturned = diag.New("the agent of an earlier operation is still running")

func (l *leftover) kill() error {
	if l.returned != nil {
		select {
		case <-l.returned:
			l.returned = nil // the report comes only once, and the kill may need a retry
		default:
			return errNotReturned
		}
	}
	if err := kill(l.scope); err != nil {
		return err
	}
	_ = os.Remove(l.record)
	return nil
}

// addLeftover keeps a leftover of a resource's operation.
func (m *Manager) addLeftover(key string, r leftover) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leftovers == nil {
		m.leftovers = map[string][]leftover{}
	}
	m.leftovers[key] = append(m.leftovers[key], r)
}

// killLeftovers retries ending the leftovers of a resource's earlier operations. changes is true
// before a start or stop.
func (m *Manager) killLeftovers(key string, changes bool) error {
	m.mu.Lock()
	list := m.leftovers[key]
	delete(m.leftovers, key)
	m.mu.Unlock()

	var errs []error
	for _, r := range list {
		if r.readOnly && !changes && r.isAlive() {
			m.addLeftover(key, r)
			continue
		}
		if err := r.kill(); err != nil {
			errs = append(errs, err)
			m.addLeftover(key, r)
		}
	}
	return errors.Join(errs...)
}
