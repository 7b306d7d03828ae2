package cli

import (
	"errors"
	"fmt"
	"io/fs"

	"haven/cluster/api"
	"haven/control"
)

// ExitCode is an error that only sets the exit code; the message has been printed already.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Errorf returns an error with an exit code.
func Errorf(code api.Code, format string, a ...any) error {
	return control.Errorf(code, format, a...)
}

// Usagef returns an error with the exit code for wrong usage.
func Usagef(format string, a ...any) error { return Errorf(api.CodeUsage, format, a...) }

// FileError adds the matching exit code to an error from reading a file.
func FileError(err error) error {
	code := api.CodeError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		code = api.CodeNoInput
	case errors.Is(err, fs.ErrPermission):
		code = api.CodeNoPermission
	}
	return Errorf(code, "%v", err)
}

// AsError converts err to a control.Error, by default with CodeError.
func AsError(err error) *control.Error {
	if e, ok := errors.AsType[*control.Error](err); ok {
		return e
	}
	return &control.Error{Code: api.CodeError, Text: err.Error()}
}
