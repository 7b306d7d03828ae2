package state

import (
	"time"

	"haven/config"
)

// stopHooksTimeout returns how long the hooks may take that follow a planned stop: stop, and standby or shutdown.
func stopHooksTimeout(hooks *config.GroupHooks) time.Duration {
	if !hooks.Any() {
		return 0
	}
	return 2 * hooks.EffectiveTimeout()
}
