package main

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// log prints the progress of one cluster and keeps it, to be saved if the run
// fails.
type log struct {
	out io.Writer

	mu     sync.Mutex
	buffer strings.Builder
}

// printf writes a line with the time.
func (l *log) printf(format string, args ...any) {
	text := time.Now().Format(timeLayout) + "  " + fmt.Sprintf(format, args...) + "\n"
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buffer.WriteString(text)
	fmt.Fprint(l.out, text)
}

func (l *log) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buffer.String()
}
