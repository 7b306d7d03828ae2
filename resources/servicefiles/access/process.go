package access

import (
	"os"
	"path"
	"strconv"
	"strings"
)

// InUse returns the files that a process has open or mapped now, such as its program, its modules and its logs. That
// needs no Watcher, and so also works for a process that is older than the calling process. It reads only /proc; see
// proc_pid_fd(5) and proc_pid_maps(5).
func InUse(pid int) (events []Event) {
	dir := "/proc/" + strconv.Itoa(pid)
	add := func(name string, written bool) {
		if path.IsAbs(name) && !strings.HasSuffix(name, " (deleted)") {
			events = append(events, Event{PID: pid, Path: name, Written: written})
		}
	}

	for _, entry := range list(dir + "/fd") {
		link := path.Join(dir, "fd", entry.Name())
		name, err := os.Readlink(link)
		if err != nil || !path.IsAbs(name) {
			continue
		}
		if info, err := os.Lstat(link); err == nil {
			add(name, info.Mode()&0o200 != 0) // the link's permissions are the access mode
		}
	}

	mappings, _ := os.ReadFile(dir + "/maps") // the process may have exited
	for line := range strings.Lines(string(mappings)) {
		fields, name, hasFile := strings.Cut(strings.TrimSuffix(line, "\n"), " /")
		isWritten := strings.Contains(fields, " rw-s ")
		if hasFile && (isWritten || strings.Contains(fields, " r-xp ")) {
			add("/"+name, isWritten)
		}
	}
	return events
}
