// Package diag keeps Haven's own words apart from the output of other programs.
//
// Output may contain a secret, and no pattern can find every secret. So output has a type of its own and travels in
// fields of its own, and Hide removes output for read-only users and witnesses.
//
// An error says what has happened first, and quotes others after that. Errorf remembers where Haven's own part, the
// cause, ends. Text of unknown origin, such as that of any other error, counts as Output.
package diag

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// Output is text that Haven has not written itself: what an agent, a script or a server has printed, or a part of the
// configuration that may contain a secret.
type Output string

// Own marks an argument of Errorf as Haven's own words. It must not contain any Output.
type Own string

// Combine returns several outputs as one, without the empty ones.
func Combine(outputs ...Output) Output {
	var all Output
	for _, output := range outputs {
		if all != "" && output != "" {
			all += "; "
		}
		all += output
	}
	return all
}

// Message is a diagnosis in two parts, either of which may be empty.
type Message struct {
	Cause  string // Haven's own words
	Output Output
}

// String returns the whole message in one line.
func (m Message) String() string { return Join(m.Cause, m.Output) }

// Join returns a cause and its output in one line, for display. Either may be empty.
func Join(cause string, output Output) string {
	if cause == "" || output == "" {
		return cause + string(output)
	}
	return cause + ": " + string(output)
}

// Split returns a text as a Message with the given cause. All that the text says beyond the cause is Output.
func Split(text, cause string) Message {
	if text == cause || text == "" {
		return Message{Cause: text}
	}
	for _, separator := range append([]string{"\n"}, clauseSeparators...) {
		if rest, ok := strings.CutPrefix(text, cause+separator); ok {
			return Message{Cause: cause, Output: Output(rest)}
		}
	}
	return Message{Cause: cause, Output: Output(text)}
}

// Of returns an error as a Message. err must not be nil.
func Of(err error) Message {
	return Split(strings.TrimRight(err.Error(), ": "), strings.TrimRight(Cause(err), ": "))
}

// Sprintf formats a Message as Errorf formats an error.
func Sprintf(format string, args ...any) Message { return Of(Errorf(format, args...)) }

// Or returns the message with the given cause if the message has only output.
func (m Message) Or(cause string) Message {
	if m.Cause == "" && m.Output != "" {
		m.Cause = cause
	}
	return m
}

var clauseSeparators = []string{": ", "; "}

// New is errors.New for Haven's own words.
func New(text string) error { return OwnError(errors.New(text)) }

// OwnError returns err, declaring that all of its text is Haven's own.
func OwnError(err error) error { return &ownError{err: err, cause: err.Error()} }

// Errorf is fmt.Errorf, and also records the cause: the clauses before the first argument that is not known to be
// Haven's own. Known are numbers, addresses, single names and paths that are not quoted with %q, values of type Own,
// errors of the operating system, and the causes of Messages, of this package's errors, also after errors.Join, and of
// errors that have a method Message() Message.
func Errorf(format string, args ...any) error {
	e := &ownError{err: fmt.Errorf(format, args...)}

	marked := make([]any, len(args))
	for i, arg := range args {
		marked[i] = argument{arg}
	}
	own, _, quotes := strings.Cut(fmt.Sprintf(strings.ReplaceAll(format, "%w", "%v"), marked...), foreignMark)
	if quotes {
		own = completeClauses(own)
	}
	e.cause = own
	return e
}

// Cause returns the part of an error that Haven or the operating system has written, or "" if there is none.
func Cause(err error) string {
	if cause := leadingCause(err); cause != "" {
		return cause
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	return ""
}

type ownError struct {
	err   error
	cause string // a prefix of err's text
}

func (e *ownError) Error() string { return e.err.Error() }

func (e *ownError) Unwrap() error { return e.err }

// leadingCause returns the prefix of an error's text that is known to quote no other program.
func leadingCause(err error) string {
	switch e := err.(type) { //nolint:errorlint // a wrapper of another type may have added anything
	case *ownError:
		return e.cause
	case syscall.Errno, *fs.PathError, *os.LinkError, *os.SyscallError:
		return err.Error()
	case interface{ Message() Message }:
		return e.Message().Cause
	case interface{ Unwrap() []error }:
		return joinedCause(err.Error(), e.Unwrap())
	}
	fixedTexts := []error{context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded, io.EOF, io.ErrUnexpectedEOF}
	if slices.Contains(fixedTexts, err) {
		return err.Error()
	}
	return ""
}

// joinedCause is leadingCause for the result of errors.Join, which has each part on a line of its own.
func joinedCause(text string, parts []error) string {
	var causes []string
	for _, part := range parts {
		cause := leadingCause(part)
		if cause != "" {
			causes = append(causes, cause)
		}
		if cause != part.Error() {
			break
		}
	}
	if all := strings.Join(causes, "\n"); strings.HasPrefix(text, all) {
		return all
	}
	return ""
}

// foreignMark stands for an argument that is not Haven's own.
const foreignMark = "\x00"

// argument formats a value if it is Haven's own, and foreignMark otherwise.
type argument struct{ value any }

func (a argument) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), a.value)
	cause := ""
	switch v := a.value.(type) {
	case error:
		cause = leadingCause(v)
	case Message:
		cause = v.Cause
	default:
		if isOwn(v, text) {
			cause = text
		}
	}
	if cause != text {
		text = strings.TrimPrefix(cause+": ", ": ") + foreignMark
	}
	_, _ = io.WriteString(f, text) // fmt's buffer never fails
}

// namePattern matches a name, a path, or a host with its port. It matches no URL, login, option or quotation.
var namePattern = regexp.MustCompile(`^(?:[\w/.@+][\w/.@+-]*(?::\d+)?)?$`)

// isOwn reports whether a value, which is formatted as text, is known to be Haven's own.
func isOwn(value any, text string) bool {
	switch value.(type) {
	case Output:
		return text == ""
	case Own, netip.Addr, netip.AddrPort, netip.Prefix:
		return true
	}
	v := reflect.ValueOf(value)
	return v.CanInt() || v.CanUint() || v.CanFloat() || v.Kind() == reflect.String && namePattern.MatchString(text)
}

// completeClauses drops the last, incomplete clause of a text.
func completeClauses(text string) string {
	end := 0
	for _, separator := range clauseSeparators {
		end = max(end, strings.LastIndex(text, separator))
	}
	return text[:end]
}
