package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
)

// describeError turns an error into the reason for a failed probe. It rewords
// common errors and omits addresses, which the status already shows.
func describeError(err error) string {
	var opErr *net.OpError
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "timed out"
	case errors.Is(err, context.Canceled):
		return "the check was canceled"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "connection reset by the server"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "no route to the server"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "the check's source address is not on this node, or has no free ports"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "this node has no file descriptors left for the check"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection closed by the server"
	case errors.As(err, &opErr) && opErr.Err != nil:
		return fmt.Sprintf("%s: %s", opErr.Op, opErr.Err)
	}
	return err.Error()
}

// stepError describes the error of one step of a probe.
func stepError(what string, err error) error { return fmt.Errorf("%s: %s", what, describeError(err)) }

// recoverAsError turns a library's panic on a malformed answer into an error
// (go-sql-driver/mysql: a truncated greeting).
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the answer cannot be parsed: %v", p)
	}
}

// isAnyOf reports whether err matches one of the targets, as in errors.Is.
func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
