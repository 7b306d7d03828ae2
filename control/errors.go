package control

import (
	"fmt"

	"haven/cluster/api"
)

// NotFound returns the error for a name that the daemon does not know. Its code is api.CodeNoSuch.
func NotFound(format string, a ...any) error {
	return &Error{Code: api.CodeNoSuch, Text: fmt.Sprintf(format, a...)}
}

// Error is a failed request. Code is the exit code for the command line, and Text the message. The
// server passes an Error on as it is; other errors get api.CodeError.
type Error struct {
	// Code is the exit code of the command.
	Code api.Code `json:"code"`
	// Text is the error message.
	Text string `json:"text"`

	busy bool // the daemon is running, but closed the connection
}

// Error returns Text.
func (e *Error) Error() string { return e.Text }

// Errorf returns an *Error with that code and a formatted text.
func Errorf(code api.Code, format string, a ...any) error {
	return &Error{Code: code, Text: fmt.Sprintf(format, a...)}
}
