package script

import (
	"bytes"
	"regexp"

	"haven/internal/safefile"
)

// Heartbeat ran the status action only before a start, and ignored its exit code. So scripts that were
// written for it have bugs that were harmless there.

var (
	comment = regexp.MustCompile(`(?m)^\s*#.*`)
	// plainShell matches a shebang line that runs a shell with nothing but options.
	plainShell = regexp.MustCompile(`^#!\s*(?:\S*/env\s+)?\S*sh(?:[ \t]+-\w+)*[ \t]*\n`)
	// readsArguments also matches sourcing a file, because that file sees the script's arguments.
	readsArguments = regexp.MustCompile(`\$\{?[1-9@*#!]|BASH_ARG|\bgetopts\b|\bfor\s+\w+\s*(?:;|\n|do\b)|(?:^|[\s;&|{(])(?:\.|source)[ \t]`)
	acts           = regexp.MustCompile(`\b(?:killall|pkill|start|stop|restart|reload)\b`)

	usageFirst = regexp.MustCompile(`(?i)^\s*usage\b`)
	stoppedNow = regexp.MustCompile(`(?i)^\s*[\w .:-]*\b(?:not running|is stopped)[.!]*\s*$`)
	partRuns   = regexp.MustCompile(`(?i)running.*(?:running|stopped)`)
)

// alwaysActs reports whether a shell script starts or stops something regardless of its action, as
// the common killnfsd does. Running its status action would restart the service.
func alwaysActs(path string) bool {
	b, err := safefile.Read(path, maxScript)
	if err != nil {
		return false
	}
	isBinary := bytes.IndexByte(b, 0) >= 0
	otherInterpreter := bytes.HasPrefix(b, []byte("#!")) && !plainShell.Match(b)
	if isBinary || otherInterpreter {
		return false
	}
	b = comment.ReplaceAll(b, nil)
	return acts.Match(b) && !readsArguments.Match(b)
}

// saysStopped reports whether the output is a single line that says that the service is not running.
func saysStopped(output string) bool {
	return stoppedNow.MatchString(output) && !partRuns.MatchString(output)
}
