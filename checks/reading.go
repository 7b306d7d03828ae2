package checks

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

// errLongLine aborts a line that exceeds maxLine.
var errLongLine = errors.New("the server has sent a line of more than 64 KiB")

// readLine reads one line of a text protocol without its line end. A line of
// more than maxLine bytes is an error; so is one that is cut off.
func readLine(r *bufio.Reader) (string, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		if len(line)+len(part) > maxLine {
			return "", errLongLine
		}
		switch {
		case err == nil && line == nil:
			return string(bytes.TrimRight(part, "\r\n")), nil
		case err == nil:
			return string(bytes.TrimRight(append(line, part...), "\r\n")), nil
		case !errors.Is(err, bufio.ErrBufferFull):
			if len(part)+len(line) > 0 && errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return "", err
		}
		line = append(line, part...)
	}
}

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
