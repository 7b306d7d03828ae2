package control

import (
	"context"
	"net/http"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// DatabaseAction is something that a daemon does with its own server of a database.
type DatabaseAction string

const (
	// DatabaseCopy starts to replace the server's data with the primary's, unless a copy is in progress.
	DatabaseCopy DatabaseAction = "copy"
	// DatabaseProgress only reports the server's state.
	DatabaseProgress DatabaseAction = "progress"
	// DatabaseRestart restarts the server: a replica at once, and a primary when its group stops.
	DatabaseRestart DatabaseAction = "restart"
)

// DatabaseRequest is about this node's server of a group's database.
type DatabaseRequest struct {
	Group  string         `json:"group"`
	Action DatabaseAction `json:"action"`
}

// DatabaseAnswer is the state of that server after the request.
type DatabaseAnswer struct {
	Server api.DatabaseServer `json:"server"`
	// Failure is why the server's last copy has failed.
	Failure string `json:"failure,omitempty"`
	// Primary and Unmanaged explain why a restart has not happened: the server is the primary, and restarts when its
	// group stops; or the cluster does not manage the server at present.
	Primary   bool `json:"primary,omitempty"`
	Unmanaged bool `json:"unmanaged,omitempty"`
}

// Database has the daemon act on its own server of a database.
func (c *Client) Database(ctx context.Context, group string, action DatabaseAction) (DatabaseAnswer, error) {
	return call[DatabaseAnswer](ctx, c, wire.DatabaseTimeout, http.MethodPost,
		"/v1/database", DatabaseRequest{Group: group, Action: action})
}
