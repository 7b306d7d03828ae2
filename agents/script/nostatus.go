package script

import (
	"bytes"
	"regexp"

	"haven/internal/safefile"
)

// Heartbeat asked for a status only before a start, and read only its words. So scripts that were
// written for it have faults that did no harm there.

var (
	comment = regexp.MustCompile(`(?m)^\s*#.*`)
	// plainShell is a first line that gives the script to a shell, and to nothing else.
	plainShell = regexp.MustCompile(`^#!\s*(?:\S*/env\s+)?\S*sh(?:[ \t]+-\w+)*[ \t]*\n`)
	// A file that the script includes sees its arguments too.
	readsArguments = regexp.MustCompile(`\$\{?[1-9@*#!]|BASH_ARG|\bgetopts\b|\bfor\s+\w+\s*(?:;|\n|do\b)|(?:^|[\s;&|{(])(?:\.|source)[ \t]`)
	acts           = regexp.MustCompile(`\b(?:killall|pkill|start|stop|restart|reload)\b`)

	usageFirst = regexp.MustCompile(`(?i)^\s*usage\b`)
	stoppedNow = regexp.MustCompile(`(?i)^\s*[\w .:-]*\b(?:not running|is stopped)[.!]*\s*$`)
	partRuns   = regexp.MustCompile(`(?i)running.*(?:running|stopped)`)
)

// alwaysActs reports whether a shell script starts or stops something without a look at its action, as
// the usual killnfsd does. To ask it for its status would restart the service.
func alwaysActs(path string) bool {
	b, err := safefile.Read(path, maxScript)
	if err != nil || bytes.IndexByte(b, 0) >= 0 || bytes.HasPrefix(b, []byte("#!")) && !plainShell.Match(b) {
		return false
	}
	b = comment.ReplaceAll(b, nil)
	return acts.Match(b) && !readsArguments.Match(b)
}

// saysStopped reports whether all that a script prints is one line which says that its service does not run.
func saysStopped(output string) bool {
	return stoppedNow.MatchString(output) && !partRuns.MatchString(output)
}
