package checks

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"

	"haven/internal/diag"
)

// CauseRefused is the cause of a failed probe if nothing listens on the port.
const CauseRefused = "connection refused"

// describeError turns an error into the reason for a failed probe. It rewords
// common errors and omits addresses, which the status already shows.
func describeError(err error) diag.Message {
	var opErr *net.OpError
	switch {
	case err == nil:
		return diag.Message{}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return diag.Message{Cause: "timed out"}
	case errors.Is(err, context.Canceled):
		return diag.Message{Cause: "the check was canceled"}
	case errors.Is(err, syscall.ECONNREFUSED):
		return diag.Message{Cause: CauseRefused}
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return diag.Message{Cause: "connection reset by the server"}
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return diag.Message{Cause: "no route to the server"}
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return diag.Message{Cause: "the check's source address is not on this node, or has no free ports"}
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return diag.Message{Cause: "this node has no file descriptors left for the check"}
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return diag.Message{Cause: "connection closed by the server"}
	case errors.As(err, &opErr) && opErr.Err != nil:
		return diag.Sprintf("%s: %s", opErr.Op, opErr.Err)
	}
	return diag.Of(err)
}

// stepError describes the error of one step of a probe.
func stepError(what string, err error) error { return diag.Errorf("%s: %s", what, describeError(err)) }

// recoverAsError turns a library's panic on a malformed answer into an error
// (go-sql-driver/mysql: a truncated greeting).
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = diag.Errorf("the answer cannot be parsed: %v", p)
	}
}

// isAnyOf reports whether err matches one of the targets, as in errors.Is.
func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
