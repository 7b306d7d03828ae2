package state

import (
	"time"

	"haven/config"
)

// handOverTime returns how long the hooks may take that follow a planned stop: stop, and standby or shutdown.
func handOverTime(hooks *config.GroupHooks) time.Duration {
	if !hooks.Any() {
		return 0
	}
	return 2 * hooks.EffectiveTimeout()
}
