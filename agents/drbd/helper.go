package drbd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

const (
	// stateDir is not below the cluster state, because DRBD needs the helper even if an operator empties that directory.
	stateDir = "/var/lib/haven-drbd"
	// helperProgram is not in /run, which is usually mounted with noexec. The kernel and the package know this name.
	helperProgram = stateDir + "/drbdadm"
	// ledgerFile ends with the next boot, like the settings in the kernel.
	ledgerFile = "/run/haven-drbd.json"
	// DaemonSocket is where the handler looks for the daemon.
	DaemonSocket = "/run/haven/haven.sock"
)

// ledger records what Haven has changed in the kernel, so that the next daemon can undo it. The helper is generated from
// the ledger, and needs nothing else: it must keep working after Haven has been removed or downgraded.
type ledger struct {
	Previous  string             `json:"previous,omitempty"` // the usermode_helper that Haven's has replaced
	Haven     string             `json:"haven,omitempty"`    // the path of the program haven
	Resources []suppliedResource `json:"resources,omitempty"`
}

// suppliedResource is what Haven supplies for one resource.
type suppliedResource struct {
	Name string `json:"name"`
	// Peer is the node with the other replica. It is empty if the file has Haven's handler and the right policy.
	Peer   string `json:"peer,omitempty"`
	Policy string `json:"policy"` // of the file
	// OwnPolicy is Policy if the file has a handler of the user's own, and otherwise dont-care.
	OwnPolicy string     `json:"own_policy"`
	Undo      [][]string `json:"undo,omitempty"` // the arguments of each drbdsetup that restores a setting of the file
	// Released means that the daemon has stopped, so the helper does not ask it.
	Released bool `json:"released,omitempty"`
}

func (l *ledger) find(name string) *suppliedResource {
	i := slices.IndexFunc(l.Resources, func(r suppliedResource) bool { return r.Name == name })
	if i < 0 {
		return nil
	}
	return &l.Resources[i]
}

func (l *ledger) put(r suppliedResource) {
	if known := l.find(r.Name); known != nil {
		*known = r
		return
	}
	l.Resources = append(l.Resources, r)
}

func (l *ledger) remove(name string) {
	l.Resources = slices.DeleteFunc(l.Resources, func(r suppliedResource) bool { return r.Name == name })
}

func (l *ledger) needsHelper() bool {
	return slices.ContainsFunc(l.Resources, func(r suppliedResource) bool { return r.Peer != "" })
}

// readLedger returns the ledger, which is empty if Haven has supplied nothing since the boot.
func (k *Kernel) readLedger() (*ledger, error) {
	l, err := nodefile.Volatile(k.path(ledgerFile)).ReadJSON[ledger]()
	if err != nil && !errors.Is(err, nodefile.ErrAbsent) {
		return &l, diag.Errorf("read %s: %w", ledgerFile, err)
	}
	return &l, nil
}

// usermodeHelper returns the program that the kernel runs for handlers.
func (k *Kernel) usermodeHelper() (string, error) {
	parameter, err := os.ReadFile(k.path(helperParameter))
	// sysfs adds one newline. A second newline, as echo writes, is part of the name.
	return strings.TrimSuffix(string(parameter), "\n"), err
}

// finalHelper is like usermodeHelper, but looks through Haven's helper.
func (k *Kernel) finalHelper() (string, error) {
	helper, err := k.usermodeHelper()
	if err != nil || helper != helperProgram {
		return helper, err
	}
	l, _ := k.readLedger() // without the ledger, the module's default is the best guess
	return cmp.Or(l.Previous, "/sbin/drbdadm"), nil
}

// suppliesHandler reports whether the kernel's fence-peer calls for a resource go to Haven, whatever the file says.
func (k *Kernel) suppliesHandler(name string) bool {
	helper, _ := k.usermodeHelper()
	if helper != helperProgram || !k.isExecutable(helperProgram) {
		return false
	}
	l, _ := k.readLedger()
	r := l.find(name)
	return r != nil && r.Peer != "" && !r.Released
}

// HasWithdrawn reports whether Haven has taken back the handler that it supplied for a resource, and the resource's file
// does not ask Haven either. It needs no daemon, and returns false in doubt.
func (k *Kernel) HasWithdrawn(ctx context.Context, name string) bool {
	if l, err := k.readLedger(); err != nil || l.find(name) != nil {
		return false
	}
	conf, _ := k.Conf(ctx) // a file that drbdadm refuses runs no handler
	file, _ := conf.Resource(name)
	return ctx.Err() == nil && !file.hasHavensFencing()
}

// commit stores the ledger, and makes the helper and the module's parameter agree with it. It writes only what differs.
func (k *Kernel) commit(l *ledger) error {
	current, parameterErr := k.usermodeHelper()
	l.Previous, _ = k.finalHelper()
	if current == helperProgram && !l.needsHelper() {
		if err := os.WriteFile(k.path(helperParameter), []byte(l.Previous), 0o644); err != nil {
			return diag.Errorf("restore the module parameter usermode_helper: %w", err)
		}
	}
	if len(l.Resources) == 0 {
		return errors.Join(nodefile.Volatile(k.path(ledgerFile)).Remove(), nodefile.Volatile(k.path(helperProgram)).Remove())
	}

	text, err := json.Marshal(l)
	if err == nil {
		err = updateFile(k.path(ledgerFile), text, 0o644, nil)
	}
	if err != nil {
		return diag.Errorf("write %s: %w", ledgerFile, err)
	}
	if err := k.writeHelper(l); err != nil {
		return diag.Errorf("write %s: %w", helperProgram, err)
	}
	switch {
	case current == helperProgram || !l.needsHelper():
		return nil
	case parameterErr != nil:
		return diag.Errorf("read the module parameter usermode_helper: %w", parameterErr)
	case !k.isExecutable(l.Previous):
		return diag.Errorf("the module parameter usermode_helper is %q, which is not a program", diag.Own(l.Previous))
	case unix.Access(k.path(helperProgram), unix.X_OK) != nil:
		return diag.Errorf("%s cannot be executed: is its file system mounted with noexec?", helperProgram)
	}
	if err := os.WriteFile(k.path(helperParameter), []byte(helperProgram), 0o644); err != nil {
		return diag.Errorf("set the module parameter usermode_helper: %w", err)
	}
	return nil
}

// writeHelper generates the program for usermode_helper.
func (k *Kernel) writeHelper(l *ledger) error {
	drbdadm, err := k.findProgram("drbdadm")
	if err != nil {
		return err
	}
	drbdsetup, err := k.findProgram("drbdsetup")
	if err != nil {
		return err
	}
	script := []byte(k.helperScript(l, drbdadm, drbdsetup))
	return updateFile(k.path(helperProgram), script, 0o755, func(path string) error { return copyLabel(path, k.path(drbdadm)) })
}

// copyLabel gives a file the SELinux label of another, if that has one. The policy lets the kernel run drbdadm, but no file
// in /var/lib.
func copyLabel(to, from string) error {
	const attribute = "security.selinux"
	label := make([]byte, 256)
	size, err := unix.Getxattr(from, attribute, label)
	if err != nil {
		return nil // the system has no SELinux
	}
	return unix.Setxattr(to, attribute, label[:size], 0)
}

// updateFile replaces a file atomically, unless it has that content and mode. prepare, if not nil, gets the path of the new
// file before the file takes its place.
func updateFile(path string, content []byte, mode os.FileMode, prepare func(path string) error) error {
	old, _ := os.ReadFile(path) // an unreadable file is replaced
	if info, err := os.Stat(path); err == nil && info.Mode().Perm() == mode && bytes.Equal(old, content) {
		return nil
	}
	write := func(path string) error { return nodefile.Volatile(path).WithMode(mode).WithDir(0o755).Write(content) }
	if prepare == nil {
		return write(path)
	}
	next := path + ".next"
	if err := write(next); err != nil {
		return err
	}
	if err := prepare(next); err != nil {
		return errors.Join(err, os.Remove(next))
	}
	return os.Rename(next, path)
}

// handlerProgram is a program haven that has been found to answer the helper.
type handlerProgram struct {
	path string
	info os.FileInfo
}

// findHandler returns a program haven that can answer the helper. An older one cannot, and would leave the writes
// unprotected. known is the previous result, which saves the test.
func (k *Kernel) findHandler(ctx context.Context, known handlerProgram) (handlerProgram, error) {
	if info, err := os.Stat(k.path(known.path)); err == nil && known.info != nil {
		if os.SameFile(info, known.info) && info.ModTime().Equal(known.info.ModTime()) && info.Mode() == known.info.Mode() {
			return known, nil
		}
	}
	daemon, _ := os.Executable() // the other paths remain
	for _, path := range []string{filepath.Join(filepath.Dir(daemon), "haven"), packagedPath, localPath} {
		info, err := os.Stat(k.path(path))
		if err != nil || !k.isExecutable(path) {
			continue
		}
		out, err := k.Runner.Run(ctx, process.Command{Path: path, Args: []string{"drbd", "fence-peer", "--supplied", "--help"}})
		if err != nil {
			return handlerProgram{}, diag.Errorf("run %s: %w", diag.Own(path), err)
		}
		if out.Exit == 0 {
			return handlerProgram{path: path, info: info}, nil
		}
	}
	return handlerProgram{}, diag.New("neither /usr/bin nor /usr/local/bin has the program haven in the version of havend")
}
