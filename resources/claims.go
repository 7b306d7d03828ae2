package resources

import (
	"context"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
)

// WatchClaims ends the previous watch, and begins the one that the effect asks for, if any.
func (m *Manager) WatchClaims(e protocol.WatchClaims) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.endClaimWatch != nil {
		m.endClaimWatch()
	}
	if len(e.Addresses) == 0 || m.base.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(m.base)
	m.endClaimWatch = cancel
	m.work.Go(func() { m.pollClaims(ctx, e) })
}

// pollClaims delivers Unclaimed at each interval, until the context ends.
func (m *Manager) pollClaims(ctx context.Context, e protocol.WatchClaims) {
	var watcher agents.ClaimWatcher
	var groups []string
	var addresses []config.Resource
	for _, a := range e.Addresses {
		if agent, ok := m.options.Registry.Native(a.Resource.Agent).(agents.ClaimWatcher); ok {
			watcher = agent // all virtual IPs have the same agent
			groups = append(groups, a.Group)
			addresses = append(addresses, a.Resource)
		}
	}
	if watcher == nil {
		return
	}
	watch, err := watcher.WatchClaims(addresses, e.Self, e.Others)
	if err != nil {
		m.options.Log.Warn("cannot watch whether another node claims the virtual IPs; their groups stop if the lease expires",
			"error", err)
		return
	}
	defer watch.Close()

	for {
		var found protocol.Unclaimed
		for i, claim := range watch.Poll() {
			switch claim {
			case agents.Unclaimed:
				found.Groups = append(found.Groups, groups[i])
			case agents.Claimed:
				found.Claimed = append(found.Claimed, groups[i])
			}
		}
		m.options.Deliver(found)
		if process.Pause(ctx, e.Interval) != nil {
			return
		}
	}
}
