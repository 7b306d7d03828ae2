package startup

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/cluster/api"
	"haven/cmd/havend/internal/sdnotify"
	"haven/control/server"
	"haven/internal/diag"
)

// PermanentError is a fatal error that a restart does not fix.
type PermanentError struct{ Err error }

func (e PermanentError) Error() string { return e.Err.Error() }

// TemporaryError is a startup error that may be temporary, so the daemon retries.
type TemporaryError struct {
	What  string // what the daemon waits for
	Cause error
}

func (e TemporaryError) Error() string { return fmt.Sprintf("%s: %v", e.What, e.Cause) }

// Retry calls try until it returns anything but a TemporaryError. Exiting would only cause a restart
// loop in which haven status could not show the reason.
func (s *Settings) Retry(log *slog.Logger, try func() error) error {
	var errorServer *server.ErrorServer
	logged := ""
	for {
		err := try()
		var temporary TemporaryError
		if !errors.As(err, &temporary) {
			if errorServer != nil {
				_ = errorServer.Close()
			}
			return err
		}

		reason := diag.Split("havend "+err.Error(), "havend "+temporary.What)
		if reason.String() != logged {
			logged = reason.String()
			log.Error(logged)
			// Report readiness, since startup can get no further.
			sdnotify.Send(sd.SdNotifyReady + "\nSTATUS=" + strings.ReplaceAll(logged, "\n", " "))
		}
		sdnotify.Send(sd.SdNotifyWatchdog)
		if errorServer != nil {
			errorServer.Set(reason)
		} else {
			errorServer, err = server.ServeError(s.Socket, api.CodeUnavailable, reason)
			if err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
	}
}
