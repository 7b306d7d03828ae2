// Package image makes the root trees of the hosts of a lab: a Debian release with
// a list of packages, from Debian's mirror the first time, from the cache
// afterwards.
//
// The cache is $XDG_CACHE_HOME/haven/roots, by default ~/.cache/haven/roots,
// with one directory per release and package list. A finished tree never
// changes, so it can be the lower layer of an overlay. The cache may be deleted
// whenever no lab runs.
package image

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// cacheVersion is part of every cache key: change it to rebuild all trees.
	cacheVersion = "1"
	// buildTimeout limits the build of a tree, including downloads.
	buildTimeout = 15 * time.Minute
	// partialSuffix ends the name of a tree until it is complete.
	partialSuffix = ".partial"
)

// Root returns the directory of a tree with Debian's essential packages and the
// given ones. Do not write to it. The first call for a list builds the tree in
// about half a minute and reports that on standard error; it needs root,
// mmdebstrap and a network. Concurrent calls from any process wait for it.
//
// The first of releases is the tree's, by default [DefaultRelease]. The others are older ones that supply
// the packages which it no longer has, as on a machine that was upgraded from them.
func Root(ctx context.Context, releases []int, packages []string) (dir string, err error) {
	suites, err := suitesOf(releases)
	if err != nil {
		return "", err
	}
	packages = normalize(packages)
	return cached(ctx, cacheKey(suites, packages), func(ctx context.Context, dir string) error {
		return build(ctx, dir, suites, packages)
	})
}

// cached returns the cache's directory of that name. If it is missing, create makes it under a temporary name.
func cached(ctx context.Context, name string, create func(ctx context.Context, dir string) error) (dir string, err error) {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache for root trees (set HOME or XDG_CACHE_HOME): %w", err)
	}
	cache = filepath.Join(cache, "haven", "roots")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", fmt.Errorf("make the cache for root trees: %w", err)
	}

	dir = filepath.Join(cache, name)
	unlock, err := Lock(ctx, dir+".lock")
	if err != nil {
		return "", fmt.Errorf("wait for another program that makes the root tree %s: %w", dir, err)
	}
	defer unlock()
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}

	partial := dir + partialSuffix
	if err := removeTree(partial); err != nil {
		return "", fmt.Errorf("remove an incomplete root tree: %w", err)
	}
	if err := create(ctx, partial); err != nil {
		return "", errors.Join(err, removeTree(partial))
	}
	if err := os.Chmod(partial, 0o755); err != nil {
		return "", err
	}
	if err := os.Rename(partial, dir); err != nil {
		return "", fmt.Errorf("put a root tree in its place: %w", err)
	}
	return dir, nil
}

// build creates a tree, and lists its packages beside its final place.
func build(ctx context.Context, partial string, suites, packages []string) error {
	if os.Geteuid() != 0 {
		return errors.New("make a root tree: this needs root (chroot and device nodes)")
	}
	if _, err := exec.LookPath("mmdebstrap"); err != nil {
		return errors.New("make a root tree: mmdebstrap is not installed (apt-get install mmdebstrap)")
	}
	fmt.Fprintf(os.Stderr, "making a Debian tree with %d packages, once: about half a minute\n", len(packages))
	if err := bootstrap(ctx, partial, suites, packages); err != nil {
		return err
	}
	names := strings.Join(packages, "\n") + "\n"
	return os.WriteFile(strings.TrimSuffix(partial, partialSuffix)+".packages", []byte(names), 0o644)
}

// bootstrap runs mmdebstrap.
func bootstrap(ctx context.Context, dir string, suites, packages []string) error {
	args := []string{"--quiet", "--mode=root", "--variant=minbase", "--format=directory"}
	if len(packages) > 0 {
		args = append(args, "--include="+strings.Join(packages, ","))
	}
	// These files differ from host to host.
	args = append(args, "--customize-hook=rm -f $1/etc/hostname $1/etc/machine-id $1/etc/resolv.conf")
	// Without fsync the build is faster. The hosts' own dpkg keeps its defaults.
	args = append(args, "--dpkgopt=force-unsafe-io", "--customize-hook=rm $1/etc/dpkg/dpkg.cfg.d/99mmdebstrap")
	args = append(args, suites[0], dir)
	args = append(args, sources(suites)...)

	cmd := exec.CommandContext(ctx, "mmdebstrap", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setpgid: true, // Ctrl-C reaches it through the context
		// mmdebstrap bind-mounts the machine's /dev/shm into the tree, and leaves it there if it
		// is killed. Whoever then removes the tree must not see that mount.
		Unshareflags: syscall.CLONE_NEWNS,
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	if cmd.Process != nil {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL) // or apt and dpkg would go on
	}
	return fmt.Errorf("make a Debian tree with %s: mmdebstrap: %w (is Debian's mirror in reach, are the names right?)\n%s",
		strings.Join(packages, " "), err, tail(out))
}

// removeTree removes a directory. Unlike os.RemoveAll it does not descend into another file system,
// but fails if one is mounted there.
func removeTree(dir string) error {
	out, err := exec.Command("rm", "-rf", "--one-file-system", "--", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("remove %s: %w: %s", dir, err, tail(out))
	}
	return nil
}

// normalize returns the packages sorted, without duplicates. It adds mariadb-backup to mariadb-server, as the how-to
// does: Debian's package does not depend on it.
func normalize(packages []string) []string {
	packages = slices.Clone(packages)
	if slices.Contains(packages, "mariadb-server") {
		packages = append(packages, "mariadb-backup")
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}

// cacheKey names the directory of a tree. The packages must be sorted.
func cacheKey(suites, packages []string) string {
	suite := strings.Join(suites, "-")
	sum := sha256.Sum256([]byte(cacheVersion + " " + suite + " " + strings.Join(packages, " ")))
	return suite + "-" + hex.EncodeToString(sum[:8])
}

// Lock waits for an exclusive lock on a file, which it creates if needed. The
// lock is released by unlock or when the process exits.
func Lock(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return nil, err
	}
	retry := time.NewTicker(100 * time.Millisecond)
	defer retry.Stop()
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			f.Close()
			return nil, err
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, context.Cause(ctx))
		case <-retry.C:
		}
	}
}

// tail returns the last lines of a program's output.
func tail(out []byte) string {
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}

// Program names a program that a lab needs, and its Debian package.
type Program struct{ Name, Package string }

// Install installs the missing programs with apt-get and reports that on log.
// Without root it returns an error that names their packages.
func Install(ctx context.Context, log io.Writer, programs ...Program) error {
	var packages []string
	for _, p := range programs {
		if _, err := exec.LookPath(p.Name); err != nil {
			packages = append(packages, p.Package)
		}
	}
	packages = normalize(packages)
	if len(packages) == 0 {
		return nil
	}
	names := strings.Join(packages, " ")
	if os.Geteuid() != 0 {
		return fmt.Errorf("these Debian packages are missing: apt-get install %s", names)
	}
	fmt.Fprintln(log, "installing", names)
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	for _, args := range [][]string{
		{"update", "-q"},
		append([]string{"install", "-qy", "--no-install-recommends"}, packages...),
	} {
		cmd := exec.CommandContext(ctx, "apt-get", args...)
		cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
		cmd.WaitDelay = 10 * time.Second
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("install %s: apt-get %s: %w\n%s", names, args[0], err, tail(out))
		}
	}
	return nil
}
