// Package mountinfo reads the kernel's mount table; see proc_pid_mountinfo(5).
package mountinfo

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"haven/internal/diag"
)

// Self is the mount table of the calling thread. The process's main thread could be in another namespace.
const Self = "/proc/thread-self/mountinfo"

// Mount is one line of a mount table.
type Mount struct {
	ID, Parent   int
	Dev          string // major:minor; 0:n for btrfs and mounts without a device
	Root         string // the mounted path within the file system
	Point        string
	Options      string // of this mount, separated by commas
	FSType       string
	Source       string // may be empty
	SuperOptions string // of the file system, which all its mounts share; still escaped
}

// LocalTypes are the types of the common file systems whose data is on this machine. Reading any other could send packets,
// hang, or reach into the kernel.
var LocalTypes = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "tmpfs", "squashfs", "erofs"}

// Read returns the mounts in a mountinfo file, oldest first.
func Read(file string) ([]Mount, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, diag.Errorf("read mounts: %w", err)
	}
	return Parse(string(b))
}

// Parse returns the mounts in the text of a mountinfo file. It fails if a line is malformed.
func Parse(text string) ([]Mount, error) {
	var mounts []Mount
	for line := range strings.SplitSeq(text, "\n") {
		if line == "" {
			continue
		}
		m, ok := parseLine(line)
		if !ok {
			return nil, diag.Errorf("read mounts: unexpected line %q", line)
		}
		mounts = append(mounts, m)
	}
	return mounts, nil
}

func parseLine(line string) (Mount, bool) {
	// Split at single blanks: a source may be empty.
	f := strings.Split(line, " ")
	dash := slices.Index(f, "-")
	if dash < 6 || len(f) < dash+4 || f[dash+1] == "" {
		return Mount{}, false
	}
	id, idErr := strconv.Atoi(f[0])
	parent, parentErr := strconv.Atoi(f[1])
	if idErr != nil || parentErr != nil {
		return Mount{}, false
	}
	return Mount{
		ID:           id,
		Parent:       parent,
		Dev:          f[2],
		Root:         Unescape(f[3]),
		Point:        Unescape(f[4]),
		Options:      f[5],
		FSType:       Unescape(f[dash+1]),
		Source:       Unescape(f[dash+2]),
		SuperOptions: strings.Join(f[dash+3:], " "),
	}, true
}

// Unescape decodes the octal escapes of /proc, such as \040 for a space.
func Unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b = append(b, byte(n))
				i += 3
				continue
			}
		}
		b = append(b, s[i])
	}
	return string(b)
}

// HasOption reports whether a comma-separated list of mount options contains one.
func HasOption(options, name string) bool { return slices.Contains(strings.Split(options, ","), name) }
