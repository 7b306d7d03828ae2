// Package site has the machines of a chaos run: hosts of the namespaces lab on which Haven is installed, their network,
// and everything that can be done to them from outside. Faults may overlap in any way, so all methods are safe for
// concurrent use. The package records when a daemon was absent and when the network was split, but it judges nothing.
package site

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab"
	"haven/test/lab/namespaces"
	"haven/test/lab/scenario"
)

// These paths are the same on every machine.
const (
	ConfigFile = "/etc/haven/haven.toml"
	KeyFile    = "/etc/haven/key"
	StateDir   = "/var/lib/haven"
	RunDir     = "/run/haven"
	// BackupFile is where an operator keeps a copy of ConfigFile. It is lost with the installation.
	BackupFile = "/root/backup.toml"
	// Program is a copy of the program that has opened the site.
	Program = "/usr/local/bin/chaos"
	// SharedDir is the directory that all machines share. Outside the machines it is Site.Dir.
	SharedDir = "/root/shared"
	// NameFile has the machine's name in the lab, whatever its host name is.
	NameFile = "/root/name"
)

// Spec describes a site.
type Spec struct {
	Machines int // they are called n1, n2 and so on
	Links    int
	Watchdog time.Duration     // the timeout of each machine's watchdog; 0: there is none
	Bin      string            // the directory with havend and haven; empty: they are not installed
	Released string            // the directory with those of a released version, for [Machine.ChooseVersions]; may be empty
	Scripts  map[string]string // further programs for every machine, by path
}

// Site is a running lab.
type Site struct {
	*lab.Lab
	Machines []*Machine
	Network  *Network

	remove func() error
	closed chan struct{}
}

// Open builds a site and boots its machines. No daemon is enabled yet. The trial gets the resets by watchdogs.
func Open(ctx context.Context, spec Spec, t *campaign.Trial) (*Site, error) {
	dir, remove, err := lab.MemoryDir()
	if err != nil {
		return nil, err
	}
	s := &Site{remove: remove, closed: make(chan struct{})}
	if err := s.build(ctx, spec, dir); err != nil {
		s.Close()
		return nil, err
	}
	s.Power().Handle(
		func(n *lab.Node) error { s.Machine(n.Name()).PowerCut(); return nil },
		func(n *lab.Node) error { return s.Machine(n.Name()).Boot() },
	)
	for _, m := range s.Machines {
		go s.rebootAfterResets(m, t)
	}
	return s, nil
}

func (s *Site) build(ctx context.Context, spec Spec, dir string) (err error) {
	hosts := scenario.Topology{Links: spec.Links}
	topology := lab.Topology{Links: lab.Links(spec.Links), Dir: dir}
	for i := range spec.Machines {
		name := fmt.Sprint("n", i+1)
		hosts.Nodes = append(hosts.Nodes, name)
		topology.Nodes = append(topology.Nodes, lab.NodeSpec{
			Name:        name,
			EmptyDirs:   []string{"/root", "/var/lib"},
			OverlayDirs: []string{"/etc", "/usr/local/sbin", "/usr/local/bin"},
			Watchdog:    spec.Watchdog,
		})
		if err := mountDisk(lab.PrivatePath(filepath.Join(dir, name), "/var/lib")); err != nil {
			return err
		}
	}
	s.Lab, err = lab.New(topology)
	if err != nil {
		return err
	}
	s.Network = newNetwork(s.Lab, spec.Links)
	for _, n := range s.Nodes() {
		m := &Machine{Node: n, shell: &namespaces.Host{Node: n}, network: s.Network, damage: map[string]Damage{}}
		s.Machines = append(s.Machines, m)
		err := errors.Join(
			m.Put(ctx, "/etc/hosts", hosts.EtcHosts(), 0o644),
			os.Symlink(dir, m.Path(SharedDir)),
			m.install(ctx, spec),
			m.serveSystemctl(),
			m.finishBoot())
		if err != nil {
			return err
		}
	}
	return nil
}

// Close ends every process of the site, and removes its files.
func (s *Site) Close() {
	close(s.closed)
	for _, m := range s.Machines {
		m.close()
	}
	// What is left of a broken machine ends with the program.
	if s.Lab != nil {
		_ = s.Lab.Close()
	}
	_ = s.remove()
}

// Machine returns the machine of that name, or nil.
func (s *Site) Machine(name string) *Machine {
	for _, m := range s.Machines {
		if m.Name() == name {
			return m
		}
	}
	return nil
}

// BootAll boots the machines that are off, in random order.
func (s *Site) BootAll(random *rand.Rand) (err error) {
	for _, i := range random.Perm(len(s.Machines)) {
		err = errors.Join(err, s.Machines[i].Boot())
	}
	return err
}

// HasDamage reports whether any machine has a [Damage].
func (s *Site) HasDamage() bool { return slices.ContainsFunc(s.Machines, (*Machine).hasDamage) }

// bootDelay is how long a machine that was reset takes until it boots.
const bootDelay = 500 * time.Millisecond

// rebootAfterResets boots a machine that its watchdog has reset, as the firmware does.
func (s *Site) rebootAfterResets(m *Machine, t *campaign.Trial) {
	for {
		select {
		case <-s.closed:
			return
		case <-m.Resets():
		}
		t.Stats.Count("resets by a watchdog")
		t.Log.Printf("the watchdog of %s has reset it", m)
		time.Sleep(bootDelay)
		if err := m.Boot(); err != nil {
			t.Log.Printf("%s does not boot: %v", m, err)
		}
	}
}
