package script

import (
	"bytes"
	"regexp"

	"haven/internal/safefile"
)

// Heartbeat ran the status action only before a start, and ignored its exit code. So scripts that were written for
// Heartbeat have bugs that were harmless under Heartbeat.

var (
	commentPattern = regexp.MustCompile(`(?m)^\s*#.*`)
	// plainShellPattern matches a shebang line that runs a shell with nothing but options.
	plainShellPattern = regexp.MustCompile(`^#!\s*(?:\S*/env\s+)?\S*sh(?:[ \t]+-\w+)*[ \t]*\n`)
	// argumentUsePattern also matches sourcing a file, because that file sees the script's arguments.
	argumentUsePattern = regexp.MustCompile(`\$\{?[1-9@*#!]|BASH_ARG|\bgetopts\b|\bfor\s+\w+\s*(?:;|\n|do\b)|(?:^|[\s;&|{(])(?:\.|source)[ \t]`)
	actionPattern      = regexp.MustCompile(`\b(?:killall|pkill|start|stop|restart|reload)\b`)

	usagePattern         = regexp.MustCompile(`(?i)^\s*usage\b`)
	stoppedPattern       = regexp.MustCompile(`(?i)^\s*[\w .:-]*\b(?:not running|is stopped)[.!]*\s*$`)
	partlyRunningPattern = regexp.MustCompile(`(?i)running.*(?:running|stopped)`)
)

// ignoresAction reports whether a shell script starts or stops something regardless of its action, as
// the common killnfsd does. Running its status action would restart the service.
func ignoresAction(path string) bool {
	b, err := safefile.Read(path, maxScriptSize)
	if err != nil {
		return false
	}
	isBinary := bytes.IndexByte(b, 0) >= 0
	otherInterpreter := bytes.HasPrefix(b, []byte("#!")) && !plainShellPattern.Match(b)
	if isBinary || otherInterpreter {
		return false
	}
	b = commentPattern.ReplaceAll(b, nil)
	return actionPattern.Match(b) && !argumentUsePattern.Match(b)
}

// reportsStopped reports whether the output is a single line that says that the service is not running.
func reportsStopped(output string) bool {
	return stoppedPattern.MatchString(output) && !partlyRunningPattern.MatchString(output)
}
