package control

import (
	"errors"

	"haven/cluster"
)

// ErrNotFound is wrapped by a Daemon's errors about a name it does not know; they
// are answered with cluster.CodeNoSuch.
var ErrNotFound = errors.New("not found")

// Error is an answer that is not what was asked for. Code is the exit code the
// command line ends with, Text a sentence for people. A Daemon that returns one
// decides both; any other error but ErrNotFound is answered with cluster.CodeError.
type Error struct {
	Code cluster.Code `json:"code"`
	Text string       `json:"text"`

	busy bool // the daemon lives, and has broken the connection off
}

func (e *Error) Error() string { return e.Text }
