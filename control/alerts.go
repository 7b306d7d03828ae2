package control

import (
	"context"
	"net/http"
	"time"

	"haven/control/internal/wire"
)

// AlertTest requests a test of one alert, or of all if Name is empty.
type AlertTest struct {
	Name string `json:"name,omitempty"`
}

// AlertTested is the result of testing one channel of one alert.
type AlertTested struct {
	Alert string        `json:"alert"`
	Via   string        `json:"via"` // exec, mail or webhook
	To    string        `json:"to"`  // the program, the addresses, or the host
	Error string        `json:"error,omitempty"`
	Took  time.Duration `json:"took"` // nanoseconds
}

// TestAlerts has the daemon send a test to [alerts.NAME], or to all alerts if name is empty. A
// failed delivery is reported in AlertTested.Error, not as an error.
func (c *Client) TestAlerts(ctx context.Context, name string) ([]AlertTested, error) {
	return call[[]AlertTested](ctx, c, wire.AlertTestTimeout, http.MethodPost, "/v1/alerts/test", AlertTest{Name: name})
}
