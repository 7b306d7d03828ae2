package campaign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// TimeLayout is the layout of the times in logs and violations.
const TimeLayout = "15:04:05.000"

// Log records what is done to one cluster. It is safe for concurrent use.
type Log struct {
	name    string
	verbose bool

	mu   sync.Mutex
	step int
	text strings.Builder
}

// NewLog returns an empty log. name begins each line, since several clusters may share the output.
func NewLog(name string, verbose bool) *Log { return &Log{name: name, verbose: verbose} }

// Printf records a line, and prints it if the log is verbose.
func (l *Log) Printf(format string, args ...any) { l.add(l.verbose, fmt.Sprintf(format, args...)) }

// Announcef records a line, and always prints it.
func (l *Log) Announcef(format string, args ...any) { l.add(true, fmt.Sprintf(format, args...)) }

// Write records the output of something else, as Printf does.
func (l *Log) Write(text []byte) (int, error) {
	l.add(l.verbose, strings.TrimRight(string(text), "\n"))
	return len(text), nil
}

func (l *Log) add(show bool, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := fmt.Sprintf("%s  %s/%-2d  %s\n", time.Now().Format(TimeLayout), l.name, l.step, text)
	l.text.WriteString(line)
	if show {
		fmt.Print(line)
	}
}

func (l *Log) setStep(step int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step = step
}

// String returns all lines.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// collectTimeout limits the time for collecting a cluster's logs.
const collectTimeout = 2 * time.Minute

// Report saves a log with the files that collect returns, if there is a failure or o.Keep is set. After a failure it
// also prints the end of each. It returns the failure with the directory of the logs, and works even if ctx has ended.
// Run calls it for each cluster.
func (o Options) Report(ctx context.Context, log *Log, collect func(context.Context) map[string]string, failure error) error {
	if failure != nil {
		log.Announcef("FAILED: %v", failure)
	}
	wanted := failure != nil || o.Keep
	if !wanted || o.Logs == "" {
		return failure
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), collectTimeout)
	defer cancel()
	files := collect(ctx)
	files["steps.log"] = log.String()
	dir := filepath.Join(o.Logs, "haven-"+log.name)
	saveErr := save(dir, files)
	if failure == nil {
		log.Announcef("the logs are in %s", dir)
		return saveErr
	}
	o.PrintLogs(files)
	return errors.Join(fmt.Errorf("%w\n  logs: %s", failure, dir), saveErr)
}

func save(dir string, files map[string]string) error {
	err := os.MkdirAll(dir, 0o755)
	for name, content := range files {
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644)
		}
	}
	if err != nil {
		return fmt.Errorf("save the logs: %w", err)
	}
	return nil
}

// PrintLogs prints the last o.Tail lines of each file, except profiles.
func (o Options) PrintLogs(files map[string]string) {
	var text strings.Builder // printed at once: other clusters may share the output
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if filepath.Ext(name) == ".pprof" {
			continue
		}
		lines := strings.Split(strings.TrimRight(files[name], "\n"), "\n")
		fmt.Fprintf(&text, "===== %s\n%s\n", name, strings.Join(lines[max(len(lines)-o.Tail, 0):], "\n"))
	}
	fmt.Print(text.String())
}
