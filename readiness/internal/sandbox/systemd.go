package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/unit"
	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// The sandbox runs the machine's own systemd, so units have their real settings and dependencies. That systemd must not
// boot, though: a boot would start other services, and would create users and directories that a failover finds
// missing.

const (
	target      = "haven-rehearsal.target"
	targetWants = "systemd-journald.service systemd-journald-dev-log.socket dbus.socket"
	targetUnit  = "[Unit]\nDefaultDependencies=no\nWants=" + targetWants + "\nAfter=" + targetWants + "\n"
	bootTimeout = time.Minute
)

// bootTargets are those that a unit depends on by default or by custom. In the sandbox they start nothing.
var bootTargets = []string{
	"sysinit", "basic", "local-fs", "remote-fs", "swap", "cryptsetup", "sockets", "timers", "paths",
	"network", "network-online", "time-set", "time-sync", "multi-user",
}

// unitDirs match the directories in which units are enabled; see systemd.unit(5).
var unitDirs = []string{
	"/etc/systemd/system", "/run/systemd/*", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
}

// credentialsDir has a read-only mount for each running unit with credentials, such as journald on Debian 13. The same
// unit could not start in a sandbox that showed this mount.
const credentialsDir = "/run/credentials"

// systemdStateDirs are those that the sandbox's systemd and journald fill.
var systemdStateDirs = []string{"/run/systemd", "/run/log", credentialsDir}

// keptInRun are the entries of /run/systemd that are configuration, not the state of the machine's systemd.
var keptInRun = []string{"system", "system.control", "generator", "generator.early", "generator.late", "resolve"}

// prepareSystemd changes the sandbox's files so that its systemd starts only the journal and what it is asked for.
func prepareSystemd(deferred []string) error {
	obsolete := []string{"/run/log/journal", "/var/log/journal", "/run/dbus/system_bus_socket", credentialsDir}
	entries, err := os.ReadDir("/run/systemd")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !slices.Contains(keptInRun, e.Name()) {
			obsolete = append(obsolete, "/run/systemd/"+e.Name())
		}
	}
	for _, dir := range unitDirs {
		for _, name := range bootTargets {
			found, _ := filepath.Glob(dir + "/" + name + ".target.[wr]*s") // wants and requires; the pattern is valid
			obsolete = append(obsolete, found...)
		}
	}
	for _, path := range obsolete {
		if err := os.RemoveAll(path); err != nil && !errors.Is(err, unix.EBUSY) { // a mount point is now empty
			return err
		}
	}
	// A daemon-reload would delete the generated units, and the sandbox runs no generators.
	generated, _ := filepath.Glob("/run/systemd/generator*") // the pattern is valid
	for _, dir := range generated {
		if err := bindReadOnly(dir, dir); err != nil {
			return err
		}
	}
	if err := replaceMountUnits(deferred); err != nil {
		return err
	}
	return os.WriteFile("/run/systemd/system/"+target, []byte(targetUnit), 0o644)
}

// replaceMountUnits gives each deferred mount a unit whose start only follows its link. So a service that requires the
// mount counts as using the mount.
func replaceMountUnits(deferred []string) error {
	const (
		dir  = "/run/systemd/system.control" // this directory takes precedence over /etc/systemd/system
		text = "[Unit]\nDefaultDependencies=no\nConditionPathExists=%f\n[Mount]\nWhat=none\n"
	)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, point := range deferred {
		err := os.WriteFile(filepath.Join(dir, unit.UnitNamePathEscape(point)+".mount"), []byte(text), 0o644)
		if err != nil && !errors.Is(err, unix.ENAMETOOLONG) { // such a mount has no unit on the machine either
			return err
		}
	}
	return nil
}

// execSystemd replaces init by systemd, in the payload's namespaces. A program with several threads cannot enter a user
// namespace, so nsenter(1) does that.
func execSystemd(payload int) error {
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return fmt.Errorf("a sandbox needs nsenter, from the package util-linux: %w", err)
	}
	systemd := "/usr/lib/systemd/systemd"
	if _, err := os.Stat(systemd); err != nil {
		systemd = "/lib/systemd/systemd"
	}
	args := []string{
		"nsenter", "--target", strconv.Itoa(payload), "--user", "--mount", "--net", "--uts", "--ipc", "--cgroup",
		systemd, "--unit=" + target,
	}
	// The generators' units are those that the machine's systemd has.
	env := []string{"container=haven-rehearsal", "SYSTEMD_GENERATOR_PATH=/nonexistent"}
	return os.NewSyscallError("execute nsenter", unix.Exec(nsenter, args, env))
}

// awaitSystemd returns when systemd has reached the target.
func awaitSystemd() error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	for {
		out, err := exec.CommandContext(ctx, "systemctl", "start", target).CombinedOutput()
		if err == nil {
			return nil
		}
		if process.Pause(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
		}
	}
}
