package vm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/test/lab/image"
)

// The flavors of Debian's kernel. The one for clouds boots faster, but lacks the drivers of most watchdogs.
const (
	cloudFlavor   = "cloud-amd64"
	genericFlavor = "amd64"
)

// kernel is one of Debian's kernels, in the cache.
type kernel struct {
	image      string   // to boot
	modules    string   // an ext4 image of /usr/lib/modules
	moduleTree string   // the directory of the kernel's own modules
	release    string   // the name of the kernel's directory in moduleTree
	drivers    []string // files that a machine needs for its disks and links, in the order to load them
}

// bootDrivers are the drivers that find a machine's disks, links and ports. Some may
// be built into the kernel.
var bootDrivers = []string{"virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "ext4"}

// findKernel takes the kernel from the cache, or fetches the current one of a Debian release.
// extraModules is a directory, or empty.
func findKernel(ctx context.Context, debian int, flavor, extraModules string) (*kernel, error) {
	base, err := cacheDir("kernel")
	if err != nil {
		return nil, err
	}
	unlock, err := image.Lock(ctx, filepath.Join(base, "lock"))
	if err != nil {
		return nil, err
	}
	defer unlock()
	dir := filepath.Join(base, fmt.Sprintf("debian-%d", debian))
	if flavor != cloudFlavor {
		dir += "-" + flavor
	}
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if err := fetchKernel(ctx, debian, flavor, base, dir); err != nil {
			return nil, fmt.Errorf("get Debian's kernel: %w", err)
		}
	}

	images, err := filepath.Glob(filepath.Join(dir, "boot/vmlinuz-*"))
	if err != nil || len(images) != 1 {
		return nil, fmt.Errorf("the cache has no kernel in %s (remove that directory to have it fetched again)", dir)
	}
	release := strings.TrimPrefix(filepath.Base(images[0]), "vmlinuz-")
	k := &kernel{image: images[0], modules: filepath.Join(dir, "modules.ext4"), moduleTree: filepath.Join(dir, "lib/modules"), release: release}
	if extraModules != "" {
		k.modules, err = imageWithModules(ctx, dir, release, extraModules)
		if err != nil {
			return nil, err
		}
	}
	k.drivers, err = withDependencies(filepath.Join(k.moduleTree, release), bootDrivers)
	return k, err
}

// fetchKernel downloads and unpacks the kernel. dir appears only when complete.
func fetchKernel(ctx context.Context, debian int, flavor, base, dir string) error {
	if err := image.Install(ctx, os.Stderr, image.Program{Name: "depmod", Package: "kmod"}); err != nil {
		return err
	}
	work, err := os.MkdirTemp(base, "new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)

	apt, err := privateApt(ctx, debian, work)
	if err != nil {
		return err
	}
	metapackage := "linux-image-" + flavor // depends on the current kernel
	out, err := runCommand(ctx, time.Minute, work, "apt-cache", apt, "depends", "--important", metapackage)
	if err != nil {
		return err
	}
	name := ""
	for line := range strings.SplitSeq(out, "\n") {
		if d, ok := strings.CutPrefix(strings.TrimSpace(line), "Depends: "); ok && strings.HasPrefix(d, "linux-image-") {
			name = d
		}
	}
	if name == "" {
		return fmt.Errorf("apt-cache knows no %s: %s", metapackage, out)
	}

	if _, err := runCommand(ctx, 5*time.Minute, work, "apt-get", apt, "-q", "download", name); err != nil {
		return err
	}
	debs, err := filepath.Glob(filepath.Join(work, "*.deb"))
	if err != nil || len(debs) != 1 {
		return fmt.Errorf("apt-get download %s left %d packages", name, len(debs))
	}

	tree := filepath.Join(work, "tree")
	if _, err := runCommand(ctx, time.Minute, work, "dpkg", "-x", debs[0], tree); err != nil {
		return err
	}
	// Since Debian 13, the package has its modules in /usr/lib, and relies on the system's link /lib.
	if err := os.Symlink("usr/lib", filepath.Join(tree, "lib")); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	release := strings.TrimPrefix(name, "linux-image-")
	if _, err := runCommand(ctx, time.Minute, work, "depmod", "-b", tree, release); err != nil {
		return err
	}
	if err := makeImage(ctx, filepath.Join(tree, "lib/modules"), filepath.Join(tree, "modules.ext4"), 32<<20); err != nil {
		return err
	}
	return os.Rename(tree, dir)
}

// privateApt fetches the package lists of a Debian release into dir, and returns the option that makes apt
// use them. The machine's own lists would give the hosts the kernel of whatever release it runs.
func privateApt(ctx context.Context, debian int, dir string) (option string, err error) {
	settings := fmt.Sprintf(`Dir::State "%[1]s"; Dir::State::status "/dev/null"; Dir::Cache "%[1]s";
Dir::Etc::sourcelist "%[1]s/sources.list"; Dir::Etc::sourceparts "-"; Acquire::Languages "none";
`, dir)
	err = errors.Join(
		os.MkdirAll(filepath.Join(dir, "lists/partial"), 0o755),
		os.WriteFile(filepath.Join(dir, "sources.list"), []byte(image.SourcesList(debian)), 0o644),
		os.WriteFile(filepath.Join(dir, "apt.conf"), []byte(settings), 0o644))
	if err != nil {
		return "", err
	}
	option = "--config-file=" + filepath.Join(dir, "apt.conf")
	_, err = runCommand(ctx, 5*time.Minute, dir, "apt-get", option, "-q", "--error-on=any", "update")
	return option, err
}

// withDependencies returns the files of the modules and their dependencies in
// load order. It skips built-in modules.
func withDependencies(dir string, modules []string) ([]string, error) {
	f, err := os.Open(filepath.Join(dir, "modules.dep"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	path := map[string]string{}
	dependencies := map[string][]string{}
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		file, rest, _ := strings.Cut(lines.Text(), ":")
		path[moduleName(file)] = file
		dependencies[file] = strings.Fields(rest)
	}
	builtin, err := os.ReadFile(filepath.Join(dir, "modules.builtin"))
	if err != nil {
		return nil, err
	}

	var list []string
	var add func(file string)
	add = func(file string) {
		for _, d := range dependencies[file] {
			add(d)
		}
		if full := filepath.Join(dir, file); !slices.Contains(list, full) {
			list = append(list, full)
		}
	}
	for _, m := range modules {
		file, ok := path[m]
		switch {
		case ok:
			add(file)
		case !strings.Contains(string(builtin), "/"+m+".ko\n"):
			return nil, fmt.Errorf("the kernel in %s has no module %s", dir, m)
		}
	}
	return list, nil
}

func moduleName(file string) string {
	name, _, _ := strings.Cut(filepath.Base(file), ".ko")
	return strings.ReplaceAll(name, "-", "_")
}

// makeImage creates an ext4 image of a tree, with at least spare bytes free.
func makeImage(ctx context.Context, tree, file string, spare int64) error {
	var size int64
	err := filepath.WalkDir(tree, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		size += info.Size() + 4096 // the last block, the inode
		return nil
	})
	if err != nil {
		return err
	}
	mebibytes := (size + size/8 + spare) >> 20

	if err := os.Remove(file + ".new"); err != nil && !os.IsNotExist(err) {
		return err
	}
	_, err = runCommand(ctx, 5*time.Minute, "/",
		"mke2fs", "-q", "-F", "-t", "ext4", "-d", tree, file+".new", fmt.Sprintf("%dM", mebibytes))
	if err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// cacheDir is a directory below the user's cache.
func cacheDir(name string) (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache directory: %w", err)
	}
	dir := filepath.Join(base, "haven", name)
	return dir, os.MkdirAll(dir, 0o755)
}

// runCommand runs a program to its end and returns what it printed.
func runCommand(ctx context.Context, timeout time.Duration, dir, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C")
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		tail := strings.TrimSpace(string(out))
		if len(tail) > 2000 {
			tail = "…" + tail[len(tail)-2000:]
		}
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, tail)
	}
	return string(out), nil
}
