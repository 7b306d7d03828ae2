package nfs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/exports"
	"haven/internal/nodefile"
)

const (
	// exportsLink points to the agent's exports, so that an administrator's exportfs -r keeps them. The file itself
	// is in the run directory: a node that boots after a power cut must not export its empty mount points.
	exportsLink = exports.HavenFile
	// exportTable has the active exports; see exportfs(8).
	exportTable = "/var/lib/nfs/etab"
	// nobody is the default user and group of a client's root; see exports(5).
	nobody = 65534
)

func (a *Agent) exportsFile() string { return filepath.Join(a.dir, "exports") }

// appliedFile has the fingerprint after the last successful exportfs.
func (a *Agent) appliedFile() nodefile.File {
	return nodefile.Volatile(filepath.Join(a.dir, "exports.applied"))
}

// formatExports returns the text of an exports(5) file.
func formatExports(list []config.Export) string {
	var text strings.Builder
	text.WriteString("# Written by Haven. To change it, run haven configure group.\n")
	for _, e := range list {
		options := []string{"rw", "sync", "no_subtree_check"} // later options override these
		if e.Option("fsid") == "" {
			options = append(options, "fsid="+fsid(e.Directory))
		}
		options = append(options, e.Options...)
		for _, client := range e.Clients {
			fmt.Fprintf(&text, "%s %s(%s)\n", e.Directory, client, strings.Join(options, ","))
		}
	}
	return text.String()
}

// fsid returns the UUID that identifies an export in file handles. By default that can depend on the device
// number, which differs between nodes. Mounted clients rely on this function never changing.
func fsid(directory string) string {
	sum := sha256.Sum256([]byte(directory))
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

func (a *Agent) activeExports() []exports.Entry { return exports.Parse(a.kernel().read(exportTable)) }

// plan is what exportfs is to get.
type plan struct {
	exports    []config.Export
	unresolved error // names the clients that are missing from exports, or replaced
}

// resolveExports returns the configured exports, as far as their clients resolve. dir is the run directory.
func resolveExports(ctx context.Context, c *agents.Call, dir string) plan {
	configured := effectiveExports(c.Resource)
	known := loadHosts(dir)
	failed := known.resolve(ctx, c.Runner, configured, startLookupLimit)
	known.save(dir)
	return plan{exports: known.replace(configured, failed), unresolved: known.unresolvedError(failed)}
}

// fingerprint changes with the plan, and with the active exports.
func (a *Agent) fingerprint(p plan) []byte {
	sum := sha256.Sum256(fmt.Append(nil, formatExports(p.exports), p.unresolved, a.kernel().read(exportTable)))
	return sum[:]
}

// applyExports makes the planned exports the active ones in one step, so that clients of unchanged exports notice
// nothing. If some exports are faulty, it applies the others and returns an error.
func (a *Agent) applyExports(ctx context.Context, c *agents.Call, s server, p plan) error {
	var usable []config.Export
	var faulty error
	for _, e := range p.exports {
		err := a.withVolume(ctx, func() error { return prepareDirectory(e, s.Volumes) })
		switch {
		case errors.Is(err, errVolumeBusy):
			return err
		case err != nil:
			faulty = diag.Errorf("export %s: %w", e.Directory, err)
		default:
			usable = append(usable, e)
		}
	}

	if err := nodefile.Volatile(a.exportsFile()).WithMode(0o644).Write([]byte(formatExports(usable))); err != nil {
		return err
	}
	if err := a.linkExports(); err != nil {
		return err
	}
	if err := run(ctx, c, "exportfs", "-r"); err != nil {
		return err
	}
	if faulty != nil {
		return faulty
	}
	return a.appliedFile().Write(a.fingerprint(p))
}

func (a *Agent) linkExports() error {
	link := a.path(exportsLink)
	if target, _ := os.Readlink(link); target == a.exportsFile() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return err
	}
	return os.Symlink(a.exportsFile(), link)
}

// prepareDirectory checks that an export is on one of the volumes. A missing directory is created so that root on a
// client can write to it.
func prepareDirectory(e config.Export, volumes []string) error {
	existing := e.Directory
	for !exists(existing) {
		existing = filepath.Dir(existing)
	}
	if err := checkLocation(existing, volumes); err != nil {
		return err
	}
	if existing == e.Directory {
		return nil
	}

	parent, err := os.OpenRoot(existing)
	if err != nil {
		return err
	}
	defer parent.Close()
	name := strings.TrimPrefix(e.Directory, existing+"/")
	if err := parent.MkdirAll(name, 0o755); err != nil {
		return err
	}
	dir, err := parent.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Chown(anonymousID(e, "anonuid"), anonymousID(e, "anongid")); err != nil {
		return err
	}
	return dir.Sync() // or a power cut could make the clients' handles stale
}

var errMisplaced = diag.New("it is not exported")

// checkLocation returns errMisplaced unless a directory is on one of the volumes, with no symbolic link below the
// mount point. exportfs follows links, and a client of an enclosing export could make one to /etc.
func checkLocation(directory string, volumes []string) error {
	link := ""
	onVolume := false
	for dir := directory; dir != "/"; dir = filepath.Dir(dir) {
		if resolved, _ := filepath.EvalSymlinks(dir); slices.Contains(volumes, resolved) {
			if link != "" {
				return diag.Errorf("%w, because %s is a symbolic link", errMisplaced, link)
			}
			onVolume = true
		}
		if _, err := os.Readlink(dir); err == nil {
			link = dir
		}
	}
	if !onVolume {
		return diag.Errorf("%w, because it is not on a file system of the group", errMisplaced)
	}
	return nil
}

// anonymousID returns the user or group ID that a client's root has in the export.
func anonymousID(e config.Export, option string) int {
	if slices.Contains(e.Options, "no_root_squash") && !slices.Contains(e.Options, "all_squash") {
		return 0
	}
	if id, err := strconv.Atoi(e.Option(option)); err == nil {
		return id
	}
	return nobody
}

// checkExports applies the exports if they were changed, in the configuration or with exportfs, and retries the names
// that have not resolved. It returns an error for an export that a client cannot use, now or after a failover.
func (a *Agent) checkExports(ctx context.Context, c *agents.Call, s server) error {
	applied, _ := a.appliedFile().Read() // without the record, the exports are applied again
	p := plan{exports: effectiveExports(c.Resource)}
	complete := bytes.Equal(applied, a.fingerprint(p))
	if !complete {
		p = resolveExports(ctx, c, a.dir)
	}
	compare := func() error { return compareExports(p.exports, a.activeExports(), s.Volumes, loadHosts(a.dir)) }
	if bytes.Equal(applied, a.fingerprint(p)) {
		err := a.withVolume(ctx, compare)
		if !errors.Is(err, errMisplaced) && !errors.Is(err, errIgnored) { // such exports must be withdrawn, and retried
			return cmp.Or(err, p.unresolved)
		}
	}

	if complete {
		p = resolveExports(ctx, c, a.dir)
	}
	if err := a.applyExports(ctx, c, s, p); err != nil {
		return err
	}
	c.Log.Info("applied the NFS exports", "group", c.Group)
	return cmp.Or(a.withVolume(ctx, compare), p.unresolved)
}

var errIgnored = diag.New("exportfs ignored")

// compareExports returns an error unless the planned directories exist, and are exported to exactly their clients.
func compareExports(planned []config.Export, active []exports.Entry, volumes []string, known hosts) error {
	admitted := map[string][]string{} // clients by directory
	for _, x := range active {
		admitted[x.Path] = append(admitted[x.Path], x.Client)
	}
	wanted := map[string][]string{}
	for _, e := range planned {
		if err := checkLocation(e.Directory, volumes); err != nil {
			return diag.Errorf("export %s: %w", e.Directory, err)
		}
		dir, err := filepath.EvalSymlinks(e.Directory) // as exportfs does
		if err != nil {
			return diag.Errorf("export %s: %w", e.Directory, err)
		}
		for _, client := range e.Clients {
			if !known.includes(admitted[dir], client) {
				return diag.Errorf("%w the client %s of %s: exportfs -r shows why", errIgnored, client, e.Directory)
			}
		}
		wanted[dir] = append(wanted[dir], e.Clients...)
	}
	for _, x := range active {
		if !known.includes(wanted[x.Path], x.Client) {
			return diag.Errorf("%s is exported by this node's local configuration to %s, which would not fail over: "+
				"remove it from /etc/exports or /etc/exports.d, and run exportfs -r", x.Path, x.Client)
		}
	}
	return nil
}

// withdrawExports does what exportfs -ua does, but without resolving names: a stop must not depend on DNS.
func (a *Agent) withdrawExports() error {
	errs := []error{
		removeIfExists(a.exportsFile()),
		removeIfExists(a.path(exportsLink)),
		os.WriteFile(a.path(exportTable), nil, 0o644),
	}
	// The kernel's cache of exports keeps their file systems busy.
	for _, cache := range []string{"auth.unix.ip", "nfsd.fh", "nfsd.export"} {
		errs = append(errs, a.flushCache(cache))
	}
	return errors.Join(errs...)
}

// flushCache empties one of the kernel's RPC caches. With os.WriteFile's O_CREATE, SELinux would log a denial.
func (a *Agent) flushCache(name string) error {
	f, err := os.OpenFile(a.path("/proc/net/rpc", name, "flush"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, time.Now().Unix())
	return errors.Join(err, f.Close())
}
