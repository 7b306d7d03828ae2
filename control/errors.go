package control

import (
	"fmt"

	"haven/cluster/api"
)

// NotFound returns a Daemon's error about a name that it does not know. Its code is cluster.CodeNoSuch.
func NotFound(format string, a ...any) error {
	return &Error{Code: api.CodeNoSuch, Text: fmt.Sprintf(format, a...)}
}

// Error is a failed request. Code is the exit code for the command line, and Text the message. An
// Error from a Daemon is passed on as it is; other errors get cluster.CodeError.
type Error struct {
	Code api.Code `json:"code"`
	Text string   `json:"text"`

	busy bool // the daemon is running, but closed the connection
}

// Error returns Text.
func (e *Error) Error() string { return e.Text }

// Errorf returns an *Error with that code and a formatted text.
func Errorf(code api.Code, format string, a ...any) error {
	return &Error{Code: code, Text: fmt.Sprintf(format, a...)}
}
