package drbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/internal/diag"
	"haven/internal/process"
)

// Kernel queries and controls DRBD on this node. It is safe for concurrent use.
type Kernel struct {
	Runner process.Runner
	// Root is prepended to /proc, /etc, /dev and /usr; empty: "/".
	Root string
}

var errNoPrograms = diag.New("drbdadm is not installed: install drbd-utils")

// findProgram finds one of DRBD's programs. Distributions have them in different places.
func (k *Kernel) findProgram(name string) (string, error) {
	for _, dir := range []string{"/usr/sbin", "/sbin", "/usr/local/sbin", "/lib/drbd"} {
		path := filepath.Join(dir, name)
		if k.isExecutable(path) {
			return path, nil
		}
	}
	if name == "drbdadm" {
		return "", errNoPrograms
	}
	return "", diag.Errorf("%s is not installed: install drbd-utils", name)
}

func (k *Kernel) isExecutable(path string) bool {
	info, err := os.Stat(k.path(path))
	return err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
}

func (k *Kernel) path(p string) string { return filepath.Join(k.Root, p) }

// hostname returns this node's name in drbd.conf, which is that of uname -n.
func (k *Kernel) hostname() string {
	if b, err := os.ReadFile(k.path("/proc/sys/kernel/hostname")); err == nil {
		return strings.TrimSpace(string(b))
	}
	name, _ := os.Hostname()
	return name
}

// run runs a DRBD program. A non-zero exit code yields a *commandError with the kernel's or the
// program's reason.
func (k *Kernel) run(ctx context.Context, separateStdout bool, name string, args ...string) (process.Output, error) {
	path, err := k.findProgram(name)
	if err != nil {
		return process.Output{}, err
	}
	out, err := k.Runner.Run(ctx, process.Command{Path: path, Args: args, SeparateStdout: separateStdout})
	if err != nil {
		return out, diag.Errorf("%s %s: %w", name, diag.Own(strings.Join(args, " ")), err)
	}
	if out.Exit != 0 {
		return out, &commandError{command: name + " " + strings.Join(args, " "), exit: out.Exit, text: failureReason(out)}
	}
	return out, nil
}

// commandError is the error of a command that DRBD rejected.
type commandError struct {
	command string
	exit    int
	text    string
}

func (e *commandError) Error() string { return e.Message().String() }

// Message separates the command, which Haven has composed from a resource's name, from the command's output.
func (e *commandError) Message() diag.Message {
	return diag.Message{Cause: fmt.Sprintf("%s: exit code %d", e.command, e.exit), Output: diag.Output(e.text)}
}

// failureReason extracts the kernel's failure message and its details from drbdadm's output. It
// falls back to the end of the output.
func failureReason(out process.Output) string {
	var kept []string
	adding := false
	for line := range strings.Lines(out.All) {
		line = strings.TrimSpace(line)
		switch {
		case strings.Contains(line, "State change failed:"), strings.Contains(line, "Failure:"):
			if len(kept) < 4 {
				kept = append(kept, line)
			}
		case strings.HasPrefix(line, "additional info from kernel"):
			adding = true
		case strings.HasPrefix(line, "Command '"), strings.HasPrefix(line, "See also"), line == "":
			adding = false
		case adding && len(kept) > 0 && len(kept) < 4:
			kept = append(kept, line)
		}
	}
	if len(kept) == 0 {
		if tail := out.Tail(); tail != "" {
			return string(tail)
		}
		return "no output"
	}
	return strings.Join(kept, "; ")
}

// version returns the kernel module's version, or "" if the module is not loaded, and the devices in /proc/drbd.
func (k *Kernel) version() (string, []device, error) {
	b, err := os.ReadFile(k.path("/proc/drbd"))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil, nil
	}
	if err != nil {
		return "", nil, diag.Errorf("query the DRBD status: %w", err)
	}
	return parseProc(b)
}

// isIdle reports whether /proc/drbd alone proves that no resource is Primary on this node. That also works without
// DRBD's programs or a matching drbd.conf.
func (k *Kernel) isIdle() (idle bool, reason string) {
	version, devices, err := k.version()
	switch {
	case err != nil:
		return false, ""
	case version == "":
		return true, "DRBD's kernel module is not loaded"
	case !IsVersion8(version):
		return false, ""
	}
	anyPrimary := slices.ContainsFunc(devices, func(d device) bool { return d.role[0] == primary })
	return !anyPrimary, "this node is not Primary for any DRBD resource"
}

// Resources returns the resource names in drbd.conf for this node.
func (k *Kernel) Resources(ctx context.Context) ([]string, error) {
	out, err := k.run(ctx, true, "drbdadm", "sh-resources")
	if err != nil {
		return nil, err
	}
	return strings.Fields(out.Stdout), nil
}

// Status returns the status of the named resources, or of all in drbd.conf. A resource that
// is down is not an error; its Configured field is false.
func (k *Kernel) Status(ctx context.Context, names ...string) ([]Status, error) {
	all, err := k.kernelStatus(ctx, names)
	for i := range all {
		all[i].DiskHasFailed = k.hasFailureMarker(all[i].Resource)
		all[i].Hold = k.readHold(all[i].Resource)
	}
	return all, err
}

func (k *Kernel) kernelStatus(ctx context.Context, names []string) ([]Status, error) {
	version, devices, err := k.version()
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names, err = k.Resources(ctx)
		if err != nil {
			return nil, err
		}
	}
	if version == "" {
		all := make([]Status, len(names))
		for i, name := range names {
			all[i] = Status{Resource: name, host: k.hostname()}
		}
		return all, nil
	}
	if IsVersion8(version) {
		return k.statusV8(ctx, version, devices, names)
	}
	return k.statusV9(ctx, version, names)
}

// statusV8 builds the status for DRBD 8 from /proc/drbd and drbd.conf.
func (k *Kernel) statusV8(ctx context.Context, version string, devices []device, names []string) ([]Status, error) {
	// A drbdadm that refuses or hangs must fail neither a monitor nor a stop: the kernel knows the minors too.
	limited, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	conf, _ := k.Conf(limited)
	host := k.hostname()
	var all []Status
	for _, name := range names {
		minors, ok := conf.minors(name, host)
		if !ok {
			var err error
			minors, err = k.minors(ctx, name)
			if err != nil {
				return nil, err
			}
		}
		s := assembleStatus(name, version, conf.peer(name, host), minors, devices)
		s.host = host
		s.minors = minors
		all = append(all, s)
	}
	return all, nil
}

// minors asks the kernel for a resource's minors, which is slow. A resource that is down has none.
func (k *Kernel) minors(ctx context.Context, name string) ([]int, error) {
	up, err := k.activeConf(ctx)
	if err != nil {
		return nil, err
	}
	r, _ := up.Resource(name)
	_, minors := parseDevices(findAll(r.body, "device"))
	return minors, nil
}

// activeConf returns the kernel's active configuration. It works even when an error in drbd.conf
// makes drbdadm reject every command.
func (k *Kernel) activeConf(ctx context.Context) (*Conf, error) {
	out, err := k.run(ctx, true, "drbdsetup", "show", "all")
	if err != nil {
		return nil, err
	}
	return parseConf(out.Stdout), nil
}

func (k *Kernel) statusV9(ctx context.Context, version string, names []string) ([]Status, error) {
	out, err := k.run(ctx, true, "drbdsetup", "status", "--json")
	if err != nil {
		return nil, err
	}
	found, err := parseV9([]byte(out.Stdout), version)
	if err != nil {
		return nil, err
	}
	var all []Status
	for _, name := range names {
		s := Status{Resource: name, Version: version}
		if i := slices.IndexFunc(found, func(f Status) bool { return f.Resource == name }); i >= 0 {
			s = found[i]
		}
		s.host = k.hostname()
		all = append(all, s)
	}
	return all, nil
}

// Up brings a resource up as configured, loading the module if needed. If drbdadm up times out or finds the resource
// partly up, drbdadm adjust completes the work.
func (k *Kernel) Up(ctx context.Context, name string) error {
	k.loadModule(ctx)
	_, err := k.run(ctx, false, "drbdadm", "up", name)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if _, adjustErr := k.run(ctx, false, "drbdadm", "adjust", name); adjustErr != nil {
		return err
	}
	return nil
}

// IsVersion8 reports whether a version of the kernel module is one of DRBD 8, whose commands and syntax differ from DRBD 9's.
func IsVersion8(version string) bool { return strings.HasPrefix(version, "8.") }

// loadModule returns the version of the kernel module, which it loads if necessary. drbdadm needs the module to choose
// between the syntax of DRBD 8 and 9, and itself reports a missing module.
func (k *Kernel) loadModule(ctx context.Context) (version string) {
	version, _, _ = k.version()
	if version == "" {
		_, _ = k.run(ctx, false, "modprobe", "drbd")
		version, _, _ = k.version()
	}
	return version
}

// changeState makes one attempt at "primary", "secondary" or "outdate". It uses drbdsetup, which is faster than drbdadm
// and works despite an error in drbd.conf.
func (k *Kernel) changeState(ctx context.Context, s *Status, command string, flags ...string) error {
	program := "drbdsetup"
	if _, err := k.findProgram("drbdsetup-84"); err == nil && strings.HasPrefix(s.Version, "8.4.") {
		program = "drbdsetup-84" // drbdsetup would only execute this program
	}
	objects := []string{s.Resource}
	if IsVersion8(s.Version) || command == "outdate" { // only the role of DRBD 9 belongs to the whole resource
		objects = nil
		for _, d := range s.Volumes {
			objects = append(objects, strconv.Itoa(d.Minor))
		}
	}
	for _, object := range objects {
		if _, err := k.run(ctx, false, program, slices.Concat([]string{command, object}, flags)...); err != nil {
			return err
		}
	}
	return nil
}
