package vm

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// writeInitramfs writes an initramfs with this program as /init, its drivers
// and the spec.
func writeInitramfs(file, program string, k *kernel, spec bootSpec) error {
	files := []archiveEntry{}
	for _, d := range k.drivers {
		name := filepath.Base(d)
		spec.Drivers = append(spec.Drivers, name)
		files = append(files, archiveEntry{name: "drivers/" + name, from: d, mode: unix.S_IFREG | 0o644})
	}
	text, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	files = append(files,
		archiveEntry{name: specFile[1:], content: text, mode: unix.S_IFREG | 0o644},
		archiveEntry{name: "init", from: program, mode: unix.S_IFREG | 0o755})

	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	w := &cpio{w: bufio.NewWriter(f)}
	for _, dir := range []string{"dev", "drivers", "newroot", "proc", "run", "sys"} {
		w.add(dir, unix.S_IFDIR|0o755, nil)
	}
	// The kernel opens it for process 1 before /dev is there.
	w.device("dev/console", 5, 1)
	for _, a := range files {
		content := a.content
		if a.from != "" {
			content, err = os.ReadFile(a.from)
			if err != nil {
				return err
			}
		}
		w.add(a.name, a.mode, content)
	}
	if err := w.end(); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return f.Close()
}

type archiveEntry struct {
	name    string
	from    string // source file; empty: use content
	content []byte
	mode    uint32
}

// cpio writes the format "newc" that the kernel reads (Documentation of Linux,
// driver-api/early-userspace/buffer-format.rst).
type cpio struct {
	w      *bufio.Writer
	inode  uint32
	length int
	err    error
}

func (c *cpio) add(name string, mode uint32, content []byte) { c.entry(name, mode, 0, 0, content) }

func (c *cpio) device(name string, major, minor uint32) {
	c.entry(name, unix.S_IFCHR|0o600, major, minor, nil)
}

func (c *cpio) entry(name string, mode, major, minor uint32, content []byte) {
	c.inode++
	links := 1
	if mode&unix.S_IFMT == unix.S_IFDIR {
		links = 2
	}
	c.print(fmt.Sprintf("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00",
		c.inode, mode, 0, 0, links, 0, len(content), 0, 0, major, minor, len(name)+1, 0, name))
	c.pad()
	c.print(string(content))
	c.pad()
}

func (c *cpio) print(s string) {
	if c.err == nil {
		_, c.err = io.WriteString(c.w, s)
	}
	c.length += len(s)
}

// pad aligns to four bytes.
func (c *cpio) pad() {
	if n := c.length % 4; n > 0 {
		c.print("\x00\x00\x00"[:4-n])
	}
}

func (c *cpio) end() error {
	c.entry("TRAILER!!!", 0, 0, 0, nil)
	if c.err == nil {
		c.err = c.w.Flush()
	}
	return c.err
}
