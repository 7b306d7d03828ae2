// Package logging writes the daemon's log to the journal or to standard error. It drops records rather than
// block, because a stalled reader must not delay heartbeats.
package logging

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"
	"golang.org/x/sys/unix"
)

// NewHandler returns a handler that writes to the journal if standard error goes there. Otherwise it writes
// one line of text for each record to w, which must never block.
func NewHandler(w io.Writer, verbose bool) slog.Handler {
	level := slog.LevelInfo
	if verbose {
		level = slog.LevelDebug
	}
	if ok, err := journal.StderrIsJournalStream(); ok && err == nil {
		return &journalHandler{level: level}
	}
	return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
}

// journalHandler sends records to the systemd journal. Each attribute becomes a field (systemd.journal-fields(7)). It is
// also appended to the message, because journalctl shows no fields by default.
type journalHandler struct {
	level slog.Level
	attrs []slog.Attr // from WithAttrs; they precede the attributes of each record
}

func (h *journalHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

func (h *journalHandler) Handle(_ context.Context, r slog.Record) error {
	return send(h.fields(r))
}

// fields returns the journal's entry for a record.
func (h *journalHandler) fields(r slog.Record) map[string]string {
	fields := map[string]string{}
	text := r.Message
	for _, a := range slices.AppendSeq(slices.Clone(h.attrs), r.Attrs) {
		fields[fieldName(a.Key)] = a.Value.String()
		text += fmt.Sprintf(" %s=%v", a.Key, a.Value)
	}

	priority := journal.PriInfo
	switch {
	case r.Level >= slog.LevelError:
		priority = journal.PriErr
	case r.Level >= slog.LevelWarn:
		priority = journal.PriWarning
	case r.Level < slog.LevelInfo:
		priority = journal.PriDebug
	}
	fields["PRIORITY"] = strconv.Itoa(int(priority))
	fields["MESSAGE"] = text
	return fields
}

// journalSocket is unconnected, so that it survives a restart of journald. The socket is opened at startup, because no
// descriptor may be free later. If opening fails, every send fails.
var journalSocket, _ = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)

// send drops the record if journald's queue is full. journal.Send would block the caller instead,
// which may be the loop or the goroutine that feeds the watchdog.
func send(fields map[string]string) error {
	var b []byte
	for name, value := range fields { // length-prefixed, because a value may have several lines
		b = append(append(b, name...), '\n')
		b = binary.LittleEndian.AppendUint64(b, uint64(len(value)))
		b = append(append(b, value...), '\n')
	}
	return unix.Sendto(journalSocket, b, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, &unix.SockaddrUnix{
		Name: "/run/systemd/journal/socket",
	})
}

func (h *journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &journalHandler{level: h.level, attrs: slices.Concat(h.attrs, attrs)}
}

func (h *journalHandler) WithGroup(string) slog.Handler { return h }

func fieldName(key string) string {
	return "HAVEN_" + strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z':
			return r - 'a' + 'A'
		case 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
			return r
		}
		return '_'
	}, key)
}
