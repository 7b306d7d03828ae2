package daemon

import (
	"context"
	"time"

	"haven/config"
	"haven/config/redact"
)

// watchSecrets tells the censor the passwords of the active configuration. It reads the password files again every
// minute, because the files may change without a reload.
func (d *daemon) watchSecrets(ctx context.Context) {
	refresh := time.NewTicker(time.Minute)
	defer refresh.Stop()
	var seen *config.Cluster
	for ctx.Err() == nil {
		changed := d.published.Changed()
		if c, _ := d.published.Config(); c != seen {
			seen = c
			d.censor.Configure(c)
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
