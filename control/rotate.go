package control

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"haven/control/internal/wire"
)

// Rotated is the result of a key rotation.
type Rotated struct {
	Key      string   `json:"key"`               // the new key's ID, which is no secret
	Machines []string `json:"nodes"`             // the machines that use the new key
	Skipped  []string `json:"skipped,omitempty"` // the machines that were offline, and need a copy now
}

// RotateEvent is one line of the response to a key rotation, which is JSON Lines.
// Exactly one field is set; the last line has Done or Error.
type RotateEvent struct {
	Progress string   `json:"progress,omitempty"`
	Done     *Rotated `json:"done,omitempty"`
	Error    *Error   `json:"error,omitempty"`
}

// RotateKey has the daemon replace the cluster's key on all machines; with force, on all that are online.
// It calls progress after each step.
func (c *Client) RotateKey(ctx context.Context, force bool, progress func(text string)) (Rotated, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.RotateTimeout+wire.ReadTimeout)
	defer cancel()
	response, err := c.do(ctx, http.MethodPost, "/v1/key/rotate?force="+strconv.FormatBool(force), nil)
	if err != nil {
		return Rotated{}, err
	}
	defer response.Body.Close()
	lines := json.NewDecoder(response.Body)
	for {
		var line RotateEvent
		err := lines.Decode(&line)
		switch {
		case err != nil:
			e := c.connectionError(ctx, fmt.Errorf("read the response from havend at %s: %w", c.socket, err))
			e.Text += "\nno node is locked out; haven status shows whether haven key rotate must be run again"
			return Rotated{}, e
		case line.Error != nil:
			return Rotated{}, line.Error
		case line.Done != nil:
			return *line.Done, nil
		}
		progress(line.Progress)
	}
}
