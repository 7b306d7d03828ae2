package process

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"haven/internal/diag"
	"haven/internal/phrase"
)

// Command is a program to run.
type Command struct {
	Path string   // absolute
	Args []string // without the program's name
	Env  []string // added to a minimal environment
	Dir  string   // "/" when empty
	User string   // name; empty: the daemon's user
	// Stdin is the program's standard input. It never appears in the process table or on disk.
	Stdin string
	// StdinFile and StdoutFile, if not nil, are the program's standard input and output, for streams. The caller closes them.
	StdinFile, StdoutFile *os.File
	// Daemonizes means that the program's children are meant to stay, as after a start. The output then goes to a file,
	// which the children can keep open.
	Daemonizes bool
	// SeparateStdout captures the whole standard output in Output.Stdout, for a parser. If the output is longer than
	// MaxStdout, running the command fails with ErrOutputTooLong. The interleaving with standard error in Output.All
	// is approximate.
	SeparateStdout bool
	// Log is the file that Spawn appends the output to.
	Log string
	// OnExit, if not nil, gets the exit code of a program that Spawn has started. It must not block.
	OnExit func(code int)
}

// Output is the result of a finished program.
type Output struct {
	Exit   int    // exit code; 128 + n when signal n ended the program
	Killed bool   // a signal has ended the program
	Stdout string // set only with Command.SeparateStdout; never cut off
	// Pending means that Stdout is empty, but that a child of the program still held it open a second after the program's
	// end. The silence is then no answer.
	Pending bool
	// All has standard output and error in the order written, but only the first and the last 32 KiB. It is for messages,
	// and must not be parsed as a whole.
	All string
}

// MaxStdout is the largest Output.Stdout, in bytes.
const MaxStdout = 4 << 20

// ErrOutputTooLong means that a program has printed more than MaxStdout. A parser must not take a part for the whole.
var ErrOutputTooLong = diag.New("its output is longer than 4 MiB")

// Tail joins the last three non-empty lines of the output, for use in a reason.
func (o Output) Tail() diag.Output {
	lines := strings.FieldsFunc(o.All, func(r rune) bool { return r == '\n' || r == '\r' })
	kept := make([]string, 0, 3)
	for i := len(lines) - 1; i >= 0 && len(kept) < 3; i-- {
		if s := strings.TrimSpace(Printable(lines[i])); s != "" {
			kept = append(kept, phrase.Truncate(s, 200))
		}
	}
	slices.Reverse(kept)
	return diag.Output(strings.Join(kept, " | "))
}

// RunChecked runs a program that must exit with 0, and returns its standard output if c has SeparateStdout. An
// error includes the program's name and the tail of its output.
func RunChecked(ctx context.Context, r Runner, c Command) (string, error) {
	out, err := r.Run(ctx, c)
	if err != nil {
		return "", diag.Errorf("%s failed: %w", filepath.Base(c.Path), err)
	}
	if out.Exit != 0 {
		return "", diag.Errorf("%s failed with exit code %d: %s", filepath.Base(c.Path), out.Exit, out.Tail())
	}
	return out.Stdout, nil
}

// escapeSequences matches the colours and cursor movements of ECMA-48.
var escapeSequences = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]`)

// Printable returns the output of a program or server as one line without control characters, so that it can
// neither control a terminal nor forge a log line.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsGraphic(r):
			return -1
		}
		return r
	}, escapeSequences.ReplaceAllString(text, ""))
}

// Runner runs a program to completion. If the context ends first, it kills the program and
// its descendants and returns the context's cause.
type Runner interface {
	Run(ctx context.Context, c Command) (Output, error)
}

// Spawner runs programs in the scope of one operation: when the context ends
// first, everything the operation has started is killed.
type Spawner interface {
	Runner
	// Spawn starts a program in a new session. The program outlives the operation, unless the
	// operation fails.
	Spawn(ctx context.Context, c Command) (pid int, err error)
}
