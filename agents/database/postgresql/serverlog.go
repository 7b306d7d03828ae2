package postgresql

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

var _ database.LogReader = (*server)(nil)

// logWindow is how much of the end of the log is searched, in bytes. After a crash, each client that is turned away adds
// a line.
const logWindow = 1 << 20

// logFile returns the file to which the server logs, or "" if the server logs to the journal.
func (s *server) logFile(l *layout) string {
	current, _ := l.owner.Read(l.dataPath("current_logfiles")) // exists only with logging_collector = on
	for line := range strings.Lines(string(current)) {
		if name, found := strings.CutPrefix(strings.TrimSpace(line), "stderr "); found {
			return datadir.AbsPath(l.data, name)
		}
	}
	if !l.debian {
		return ""
	}
	// pg_ctlcluster(1) follows a link beside the configuration, and otherwise has a fixed name.
	if link := l.configPath("log"); exists(link) {
		return link
	}
	dir := filepath.Dir(l.config)
	name := "postgresql-" + filepath.Base(filepath.Dir(dir)) + "-" + filepath.Base(dir) + ".log"
	return filepath.Join("/", s.Root, "var/log/postgresql", name)
}

// readLog returns the end of the server's log, or "". It reads as the server's user, who chooses the path.
func (s *server) readLog() string {
	l, err := s.locate()
	if err != nil {
		return ""
	}
	file := s.logFile(l)
	if file == "" {
		return ""
	}
	var text []byte
	err = l.owner.RunAs(func() error {
		info, err := fileproxy.Stat(file)
		if err != nil {
			return err
		}
		length := min(info.Size(), logWindow)
		text, err = fileproxy.ReadAt(file, info.Size()-length, length)
		return err
	})
	if err != nil {
		return ""
	}
	return string(text)
}

// logEntry matches the first line of an entry, and captures its severity and its message. The prefix is configurable.
var logEntry = database.LazyRegexp(`\b([A-Z]+):  (.*)`)

// statementMessages begin the entries of the severity LOG that quote a statement.
var statementMessages = []string{"statement:", "duration:", "execute ", "AUDIT:"}

// serverEvents returns the lines of a log that are about the server itself. The other lines quote statements and rows, with
// which a client could feign a crash.
func serverEvents(log string) (lines []string) {
	for line := range strings.Lines(log) {
		line = strings.TrimSuffix(line, "\n")
		m := logEntry().FindStringSubmatch(line)
		if m == nil || strings.HasPrefix(line, "\t") { // a tab continues an entry
			continue
		}
		severity, message := m[1], m[2]
		quotesStatement := slices.ContainsFunc(statementMessages, func(start string) bool { return strings.HasPrefix(message, start) })
		if slices.Contains([]string{"LOG", "FATAL", "PANIC"}, severity) && !quotesStatement {
			lines = append(lines, line)
		}
	}
	return lines
}

// crashEntry matches the postmaster's report of a process after whose end it restarts all others. A background worker
// may exit with code 1 without that.
var crashEntry = database.LazyRegexp(`LOG:  (.*\(PID \d+\) (was terminated by signal|exited with exit code ([2-9]|\d\d)).*)|(PANIC:  .*)`)

// firstCrash returns the first report of a crash since the server last began to accept writes, or "".
func firstCrash(events []string) (crash string) {
	for _, line := range slices.Backward(events) {
		if strings.HasSuffix(line, "database system is ready to accept connections") {
			break
		}
		if m := crashEntry().FindStringSubmatch(line); m != nil {
			crash = m[1] + m[4]
		}
	}
	return crash
}

// Crash implements database.LogReader.
func (s *server) Crash(context.Context) diag.Output {
	return diag.Output(firstCrash(serverEvents(s.readLog())))
}
