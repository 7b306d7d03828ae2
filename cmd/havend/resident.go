package main

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"haven/config"
)

// The kernel maps 64 KiB of a program for each byte that it touches, and at its start the program touches every package.
// With locked memory nearly all of it would stay, though most never runs again. So the daemon gives its code back once
// it has started, except for what must never wait for a disk. Code that runs later is locked again from then on.

// heartbeatCode has the beginnings of the names of the functions that heartbeats, elections, the log, lapses, the
// watchdog, and the start and stop of addresses need. A package that they come to need belongs here.
var heartbeatCode = strings.Fields(`
	runtime. internal/ reflect. sync syscall. os. os/signal. time. context. errors. io. io/fs. path unicode strconv. strings. bytes. bufio. sort.
	fmt. log math. math/rand/v2. net. net/netip. unique. container/ compress/flate. encoding/json. encoding/binary. encoding/base64. encoding/hex. hash/
	crypto/aes. crypto/cipher. crypto/rand. crypto/hkdf. crypto/hmac. crypto/sha256. crypto/internal/sysrand. crypto/internal/fips140/aes
	crypto/internal/fips140/drbg.
	crypto/internal/fips140/hkdf. crypto/internal/fips140/hmac. crypto/internal/fips140/sha256. crypto/internal/fips140/subtle.
	regexp. regexp/syntax.(*Inst) golang.org/x/sys/ go.etcd.io/ github.com/hashicorp/memberlist. github.com/hashicorp/go-msgpack/ github.com/vishvananda/
	google.golang.org/protobuf/proto. google.golang.org/protobuf/internal/impl. google.golang.org/protobuf/encoding/protowire.
	main. haven/cluster. haven/membership haven/network haven/process haven/resources. haven/agents. haven/agents/address. haven/fencing/watchdog.
	haven/cluster/placement. haven/cluster/replication.
	haven/config/key. haven/config.(*Cluster). haven/config.(*Group). haven/config.(*GroupHooks).
	haven/control.(*Journal). haven/control/health. haven/control/metrics.
	haven/control/alerts.
	github.com/prometheus/client_golang/prometheus. github.com/hashicorp/go-metrics haven/checks/needs.`)

// serviceCode is like heartbeatCode, for all else that a configuration can make the daemon do by itself. Much of that
// runs for the first time when something has failed, which may be the disk.
var serviceCode = strings.Fields(`
	haven/agents haven/checks haven/director haven/fencing haven/config. haven/control. os/ regexp net/ mime crypto/ vendor/ math/
	golang.org/x/net/ github.com/godbus/ github.com/coreos/ github.com/moby/ github.com/wneessen/`)

// databaseCode is like serviceCode, for the drivers that promote a database.
var databaseCode = strings.Fields(`database/sql github.com/go-sql-driver/ github.com/jackc/`)

// onlyAddresses reports whether a configuration makes the daemon do nothing but move addresses.
func onlyAddresses(c *config.Cluster) bool {
	return len(c.Fencing)+len(c.Checks)+len(c.Directors)+len(c.Alerts)+len(c.Ping) == 0 && !slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		return g.Hooks.Any() || slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return !r.Address })
	})
}

// vitalCode returns the beginnings of the names of the functions that stay in memory under a configuration.
func vitalCode(c *config.Cluster) []string {
	if onlyAddresses(c) {
		return heartbeatCode
	}
	if slices.ContainsFunc(c.Groups, func(g config.Group) bool { _, ok := g.Database(); return ok }) {
		return slices.Concat(heartbeatCode, serviceCode, databaseCode)
	}
	return slices.Concat(heartbeatCode, serviceCode)
}

// residentCode keeps the program's pages in line with the configuration in force.
type residentCode struct {
	seen  *config.Cluster
	vital []string
}

// follow keeps the code that c needs, and reports whether c is new.
func (r *residentCode) follow(d *daemon, c *config.Cluster) bool {
	if c == r.seen {
		return false
	}
	r.seen = c
	if vital := vitalCode(c); len(vital) > len(r.vital) {
		if err := keepCode(vital, r.vital == nil, d.locked, !onlyAddresses(c)); err != nil {
			d.log.Debug("cannot choose the code that stays in memory", "error", err)
		}
		r.vital = vital
	}
	return true
}

// pages is a range of addresses that begins and ends at a page.
type pages struct{ from, to uintptr }

// keepCode locks the functions whose names begin with one of vital, if mlockall(2) is in force, which locked says.
// With release it first gives all pages of the program back. withData also locks the constants and the runtime's tables,
// which are as large as the code. Addresses do not need that: they expire even if their daemon waits for a disk.
func keepCode(vital []string, release, locked, withData bool) error {
	text, constants, tables, err := programSections()
	if err != nil {
		return err
	}
	kept := pagesOf(text, vital)
	if release {
		mapSinglePages(pages{text.from, tables.to})
		err = errors.Join(text.release(locked), constants.release(locked), tables.release(locked))
	}
	if !locked {
		return err
	}
	for _, p := range kept {
		err = errors.Join(err, p.call(unix.SYS_MLOCK, 0))
	}
	if !withData {
		return err
	}
	for _, p := range kept {
		// The garbage collector and a growing stack read a function's tables. This finds them, and so locks them.
		for pc := p.from; pc < p.to; pc += uintptr(os.Getpagesize()) {
			if f := runtime.FuncForPC(pc); f != nil {
				f.FileLine(pc)
			}
		}
	}
	return errors.Join(err, constants.call(unix.SYS_MLOCK, 0))
}

// programSections returns the whole pages of this program's code, its constants, and the runtime's tables about its functions.
// Nothing writes to these, so the kernel can read them from the file again.
func programSections() (text, constants, tables pages, err error) {
	f, err := elf.Open("/proc/self/exe")
	if err != nil {
		return text, constants, tables, err
	}
	defer f.Close()
	size := uint64(os.Getpagesize())
	for name, p := range map[string]*pages{".text": &text, ".rodata": &constants, ".gopclntab": &tables} {
		s := f.Section(name)
		if f.Type != elf.ET_EXEC || s == nil || s.Flags&elf.SHF_WRITE != 0 { // the loader changes a position-independent program
			return text, constants, tables, fmt.Errorf("the program has no section %s at a fixed address", name)
		}
		*p = pages{uintptr((s.Addr + size - 1) / size * size), uintptr((s.Addr + s.Size) / size * size)}
	}
	return text, constants, tables, nil
}

// pagesOf returns the pages of text with functions whose names begin with one of the prefixes, in order. The linker keeps a
// package together, so it looks only at both ends of each page.
func pagesOf(text pages, prefixes []string) (found []pages) {
	size := uintptr(os.Getpagesize())
	wanted := false
	wants := func(pc uintptr) bool {
		f := runtime.FuncForPC(pc)
		if f == nil {
			return wanted
		}
		// At its entry a function is itself, not one that is inlined there. An instance of a generic one lies with its user.
		if name := runtime.FuncForPC(f.Entry()).Name(); !strings.Contains(name, "[") && !strings.HasPrefix(name, "type:") {
			wanted = slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		}
		return wanted
	}
	for page := text.from; page < text.to; page += size {
		if first, last := wants(page), wants(page+size-1); !first && !last {
			continue
		}
		if n := len(found); n > 0 && found[n-1].to == page {
			found[n-1].to += size
		} else {
			found = append(found, pages{page, page + size})
		}
	}
	return found
}

// mapSinglePages keeps the kernel from mapping the neighbours of a page that is used. There is no switch for that, but the kernel
// does not do it where a userfaultfd(2) is registered. This one protects no page and gets no event. Before Linux 6.7 it is refused.
func mapSinglePages(p pages) {
	const (
		userModeOnly, api, asyncWriteProtect, modeWriteProtect = 1, 0xaa, 1 << 15, 2
		ioctlAPI, ioctlRegister                                = 0xc018aa3f, 0xc020aa00
	)
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|userModeOnly, 0, 0)
	if errno != 0 {
		return
	}
	features := [3]uint64{api, asyncWriteProtect}
	region := [4]uint64{uint64(p.from), uint64(p.to - p.from), modeWriteProtect}
	_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, ioctlAPI, uintptr(unsafe.Pointer(&features)))
	if errno == 0 {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, ioctlRegister, uintptr(unsafe.Pointer(&region)))
	}
	if errno != 0 { // otherwise it stays open
		_ = unix.Close(int(fd))
	}
}

// release takes the pages out of this process. With locked, each is locked again when it is next used.
func (p pages) release(locked bool) error {
	if !locked {
		return p.call(unix.SYS_MADVISE, unix.MADV_DONTNEED)
	}
	const onFault = 1 // MLOCK_ONFAULT of mlock2(2)
	return errors.Join(p.call(unix.SYS_MUNLOCK, 0), p.call(unix.SYS_MADVISE, unix.MADV_DONTNEED), p.call(unix.SYS_MLOCK2, onFault))
}

// call makes a system call that takes an address, a length and flags.
func (p pages) call(trap, flags uintptr) error {
	if _, _, errno := unix.Syscall(trap, p.from, p.to-p.from, flags); errno != 0 {
		return errno
	}
	return nil
}
