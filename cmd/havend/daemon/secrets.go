package daemon

import (
	"context"
	"time"

	"haven/config"
	"haven/config/redact"
	"haven/membership/published"
	"haven/resources/censor"
)

// watchSecrets tells the censor the passwords of the active configuration. It reads the password files again every
// minute, because the files may change without a reload.
func watchSecrets(ctx context.Context, state *published.State, censor *censor.Censor) {
	refresh := time.NewTicker(time.Minute)
	defer refresh.Stop()
	var seen *config.Cluster
	for ctx.Err() == nil {
		changed := state.Changed()
		if c, _ := state.Config(); c != seen {
			seen = c
			censor.Configure(c)
			refresh.Stop()
			if redact.HasSecretFiles(c) {
				refresh.Reset(time.Minute)
			}
		}
		select {
		case <-changed:
		case <-refresh.C:
			seen = nil
		case <-ctx.Done():
		}
	}
}
