// Package namespaces adapts package lab to [scenario.Lab]. Hosts are namespaces
// without systemd that run the machine's own programs, so nothing has to be
// installed. Each has a private /root and /var/lib, and a private /etc,
// /usr/local/sbin and /usr/local/bin with symlinks to the machine's files. The
// program must call [lab.Main].
package namespaces

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"haven/control"
	"haven/test/lab"
	"haven/test/lab/scenario"
)

// These directories survive a power cut.
var (
	emptyDirs   = []string{"/root", "/var/lib"}
	overlayDirs = []string{"/etc", "/usr/local/sbin", "/usr/local/bin"}
)

// Lab is a lab.Lab for scenarios.
type Lab struct {
	*lab.Lab
	hosts map[string]*Host
}

var _ scenario.Lab = (*Lab)(nil)

// ErrMissing is wrapped when the machine does not have the packages of a
// scenario.
var ErrMissing = errors.New("the scenario needs Debian packages that are not installed")

// Open builds a lab. It does not install packages; see ErrMissing.
func Open(ctx context.Context, t scenario.Topology) (*Lab, error) {
	if len(t.Disks) > 0 || t.SharedDisk.Target != "" {
		return nil, errors.New("hosts of the lab of namespaces have no disks of their own: play it in the kernel lab")
	}
	if len(t.Debian) > 0 {
		return nil, errors.New("hosts of the lab of namespaces run the machine's own programs: play a Debian release in the systemd lab")
	}
	if missing := missingPackages(ctx, t.Packages); len(missing) > 0 {
		return nil, fmt.Errorf("%w: %s", ErrMissing, strings.Join(missing, " "))
	}

	topology := lab.Topology{Links: lab.Links(t.Links)}
	for i, name := range t.Hosts() {
		topology.Nodes = append(topology.Nodes, lab.NodeSpec{Name: name, Host: 11 + i, EmptyDirs: emptyDirs, OverlayDirs: overlayDirs})
	}
	built, err := lab.New(topology)
	if err != nil {
		return nil, err
	}

	l := &Lab{Lab: built, hosts: map[string]*Host{}}
	fenceAgent := "#!/bin/sh\nexec " + built.Power().AgentPath() + "\n"
	for _, name := range t.Hosts() {
		h := &Host{Node: built.Node(name), cut: make([]bool, t.Links)}
		l.hosts[name] = h
		err := errors.Join(
			h.Put(context.Background(), "/etc/hosts", []byte(t.EtcHosts()), 0o644),
			h.Put(context.Background(), "/usr/local/sbin/"+lab.FenceAgent, []byte(fenceAgent), 0o755),
			h.Put(context.Background(), "/etc/hostname", []byte(name+"\n"), 0o644))
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

// basePrograms are programs that scenarios use without naming their packages, since the other labs install them.
var basePrograms = []struct{ program, debianPackage string }{{"ip", "iproute2"}, {"pgrep", "procps"}, {"ping", "iputils-ping"}}

// missingPackages returns the packages that are not installed.
func missingPackages(ctx context.Context, packages []string) (list []string) {
	for _, b := range basePrograms {
		if _, err := exec.LookPath(b.program); err != nil && !slices.Contains(packages, b.debianPackage) {
			list = append(list, b.debianPackage)
		}
	}
	for _, name := range packages {
		out, err := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${db:Status-Status}", name).Output()
		if err != nil || string(out) != "installed" {
			list = append(list, name)
		}
	}
	return list
}

// Host is the named host.
func (l *Lab) Host(name string) (scenario.Host, error) {
	if h := l.hosts[name]; h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("the lab has no host %s", name)
}

// Host adapts a lab.Node to scenario.Host: links are numbered from 1, and a cut
// survives a reboot.
type Host struct {
	*lab.Node

	mu  sync.Mutex
	cut []bool // links whose cable is out
}

// Run runs a script in the host.
func (h *Host) Run(ctx context.Context, script string) (string, int, error) {
	return h.run(ctx, nil, script)
}

func (h *Host) run(ctx context.Context, input []byte, script string, args ...string) (string, int, error) {
	boot := h.BootID()
	out, code, err := h.Script(ctx, input, script, args...)
	lostPower := h.PID() == 0 || h.BootID() != boot
	if lostPower && ctx.Err() == nil {
		return out, -1, fmt.Errorf("%s: %w", h.Name(), scenario.ErrOff)
	}
	return out, code, err
}

// ControlSocket implements scenario.Reachable. The path does not exist while the host is off.
func (h *Host) ControlSocket() string {
	return fmt.Sprintf("/proc/%d/root%s", h.PID(), control.DefaultSocket)
}

// Put writes a file in the host.
func (h *Host) Put(ctx context.Context, path string, content []byte, mode fs.FileMode) error {
	out, code, err := h.run(ctx, content, lab.WriteFileScript, path, fmt.Sprintf("%o", mode.Perm()))
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %s", code, strings.TrimSpace(out))
	}
	if err != nil {
		return fmt.Errorf("write %s on %s: %w", path, h.Name(), err)
	}
	return nil
}

// PowerCut implements scenario.Host.
func (h *Host) PowerCut() error {
	h.Node.PowerCut()
	return nil
}

// PowerOn implements scenario.Host.
func (h *Host) PowerOn(context.Context) error {
	if err := h.Node.PowerOn(); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, out := range h.cut {
		if out {
			if err := h.Node.Cut(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// Cut implements scenario.Host.
func (h *Host) Cut(link int) error { return h.setCable(link, true, h.Node.Cut) }

// Join implements scenario.Host.
func (h *Host) Join(link int) error { return h.setCable(link, false, h.Node.Join) }

func (h *Host) setCable(link int, unplugged bool, apply func(int) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if link < 1 || link > len(h.cut) {
		return fmt.Errorf("%s has no link %d", h.Name(), link)
	}
	h.cut[link-1] = unplugged
	if h.PID() == 0 {
		return nil // PowerOn applies it
	}
	return apply(link - 1)
}

// Console is empty: such a host has none.
func (h *Host) Console() string { return "" }

// Shell is a command that enters the host.
func (h *Host) Shell() string { return fmt.Sprintf("nsenter -t %d -m -n -p -u", h.PID()) }
