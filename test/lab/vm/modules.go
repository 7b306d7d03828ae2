package vm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// readModules reads the modules in a directory, and returns them by file name with a key for the cache. It fails if
// one was built for another kernel: modprobe would say so only in the middle of a scenario.
func readModules(dir, release string) (modules map[string][]byte, key string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.ko"))
	if err != nil || len(files) == 0 {
		return nil, "", fmt.Errorf("there are no modules (*.ko) in %s", dir)
	}
	modules = map[string][]byte{}
	digest := sha256.New()
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			return nil, "", err
		}
		builtFor, _, _ := strings.Cut(moduleInfo(content, "vermagic"), " ")
		if builtFor != release {
			return nil, "", fmt.Errorf("%s is for the kernel %q, but the lab runs %s: build it against linux-headers-%[3]s",
				file, builtFor, release)
		}
		modules[filepath.Base(file)] = content
		digest.Write(content)
	}
	return modules, fmt.Sprintf("%x", digest.Sum(nil)[:8]), nil
}

// moduleInfo returns a field of a module's .modinfo section, or "".
func moduleInfo(module []byte, field string) string {
	_, rest, _ := strings.Cut(string(module), "\x00"+field+"=")
	value, _, _ := strings.Cut(rest, "\x00")
	return value
}

// imageWithModules returns an image of /usr/lib/modules that also has the modules of dir, made once. They are in
// updates/, which takes precedence over the kernel's own modules. tree is the unpacked kernel.
func imageWithModules(ctx context.Context, tree, release, dir string) (string, error) {
	modules, key, err := readModules(dir, release)
	if err != nil {
		return "", err
	}
	file := filepath.Join(tree, "modules-"+key+".ext4")
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}

	work, err := os.MkdirTemp(filepath.Dir(tree), "new-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	if _, err := runCommand(ctx, time.Minute, work, "cp", "--archive", filepath.Join(tree, "lib"), "."); err != nil {
		return "", err
	}
	updates := filepath.Join(work, "lib/modules", release, "updates")
	err = os.MkdirAll(updates, 0o755)
	for name, content := range modules {
		err = errors.Join(err, os.WriteFile(filepath.Join(updates, name), content, 0o644))
	}
	if err != nil {
		return "", err
	}

	if _, err := runCommand(ctx, time.Minute, work, "depmod", "-b", work, release); err != nil {
		return "", err
	}
	return file, makeImage(ctx, filepath.Join(work, "lib/modules"), file, 32<<20)
}

// DRBDVersion returns the version of the DRBD module that a running machine has loaded, or "" if none has.
func (l *Lab) DRBDVersion(ctx context.Context) string {
	for _, m := range l.machines {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // it may be paused
		out, code, err := m.Run(ctx, "read version </sys/module/drbd/version && echo $version")
		cancel()
		if err == nil && code == 0 {
			return strings.TrimSpace(out)
		}
	}
	return ""
}
