package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"haven/cluster/api"
)

// Rotated is the result of a key rotation.
type Rotated struct {
	Key      string   `json:"key"`                // its ID, which is no secret
	Machines []string `json:"machines"`           // those that use it
	LeftOut  []string `json:"left_out,omitempty"` // those that were offline, and need a copy now
}

// KeyRotator is a Daemon that supports haven key rotate.
type KeyRotator interface {
	// RotateKey replaces the key on all machines; with force, on all that are online. It calls
	// progress after each step, from its own goroutine.
	RotateKey(ctx context.Context, by string, force bool, progress func(text string)) (Rotated, error)
}

// RotateEvent is one line of the response to a key rotation, which is JSON Lines.
// Exactly one field is set; the last line has Done or Error.
type RotateEvent struct {
	Progress string   `json:"progress,omitempty"`
	Done     *Rotated `json:"done,omitempty"`
	Error    *Error   `json:"error,omitempty"`
}

func (s *Server) rotateKey(w http.ResponseWriter, r *http.Request) {
	d, ok := s.daemon.(KeyRotator)
	if !ok {
		writeError(w, http.StatusNotFound, api.CodeUsage, "this daemon cannot replace the key")
		return
	}
	// The rotation continues without the client: a lost ssh session should not leave two keys behind.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), RotateTimeout)
	defer cancel()
	w.Header().Set("Content-Type", "application/jsonl")
	connection := http.NewResponseController(w)
	send := func(line RotateEvent) { // fails only if the client has gone
		connection.SetWriteDeadline(time.Now().Add(WriteTimeout))
		_ = json.NewEncoder(w).Encode(line)
		_ = connection.Flush()
	}
	progress := func(text string) { send(RotateEvent{Progress: text}) }
	done, err := d.RotateKey(ctx, requester(r.Context()), r.FormValue("force") == "true", progress)
	if err == nil {
		send(RotateEvent{Done: &done})
		return
	}
	refusal, ok := errors.AsType[*Error](err)
	if !ok {
		refusal = &Error{Code: api.CodeError, Text: err.Error()}
	}
	send(RotateEvent{Error: refusal})
}

// RotateKey has the daemon replace the cluster's key on all machines; with force, on all that are online.
// It calls progress after each step.
func (c *Client) RotateKey(ctx context.Context, force bool, progress func(text string)) (Rotated, error) {
	ctx, cancel := context.WithTimeout(ctx, RotateTimeout+ReadTimeout)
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
			e := c.connectionError(ctx, fmt.Errorf("read the answer of havend at %s: %w", c.socket, err))
			e.Text += "\nno machine is locked out; haven status says whether haven key rotate must run again"
			return Rotated{}, e
		case line.Error != nil:
			return Rotated{}, line.Error
		case line.Done != nil:
			return *line.Done, nil
		}
		progress(line.Progress)
	}
}
