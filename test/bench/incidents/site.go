package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// The hosts of a site. A setup has only those that it needs.
const (
	owner      = "n1"
	standby    = "n2"
	witness    = "w1"
	clientHost = "c1"
)

const (
	serviceAddress = "10.77.1.100"
	hasAddress     = "ip -o address | grep -qF ' " + serviceAddress + "/'"
	// All setups have the same packages, so that they share one Debian tree.
	packages = "nginx-light curl iptables nftables keepalived pacemaker pacemaker-cli-utils corosync resource-agents"
	diskSize = 128 << 20
	logDir   = "bin/incidents-logs"
	// programDir is where all hosts see the same executables of Haven. A copy for each host would take gigabytes.
	programDir = "/opt/haven"
	// connectionAge is how long the connection has been open when the incident begins. By then Pacemaker's portblock
	// has recorded it, and the work of the set-up has ended, such as Haven's first rehearsal.
	connectionAge = portblockInterval + 5*time.Second
)

// site is a lab in which one setup goes through one incident.
type site struct {
	incident incident
	setup    setup
	run      int           // from 1
	delay    time.Duration // before the client starts

	lab      *nspawn.Lab
	topology scenario.Topology
	backend  *backend
	log      bytes.Buffer // the set-up and the client's view
}

// launcher returns a script that runs an executable in programDir.
func launcher(name string) []byte {
	return fmt.Appendf(nil, "#!/bin/sh\nexec %s/%s \"$@\"\n", programDir, name)
}

// build boots the hosts, and returns when the owner serves and the incident is prepared. The caller must close the
// site, even after an error.
func (s *site) build(ctx context.Context, programs scenario.Programs) error {
	setUp, err := scenario.Parse("the set-up of "+s.setup.name, s.setup.scenario(s.incident))
	if err != nil {
		return err
	}
	s.topology = setUp.Topology
	bin, err := filepath.Abs("bin")
	if err != nil {
		return err
	}
	volumes := []nspawn.Volume{{Path: programDir, Shared: true, Source: bin}, {Path: tickleDir, Shared: true}}
	if s.incident.hasDisk {
		volumes = append(volumes, nspawn.Volume{Path: "/var", Size: diskSize})
	}
	s.lab, err = nspawn.Open(ctx, s.topology, volumes...)
	if err != nil {
		s.lab = nil
		return err
	}
	s.backend, err = startBackend(ctx, s.lab.Container(clientHost))
	if err != nil {
		return err
	}

	player := &scenario.Player{Programs: programs, Out: &s.log}
	if err := player.Play(ctx, setUp, s.lab); err != nil {
		return err
	}
	return sequence(s.incident.prepare...)(ctx, s)
}

// measure waits, and then plays the incident while the client watches.
func (s *site) measure(ctx context.Context) (outcome, error) {
	if err := process.Pause(ctx, s.delay); err != nil {
		return outcome{}, err
	}
	if s.setup.handBack != "" {
		if err := on(standby, s.setup.handBack)(ctx, s); err != nil {
			return outcome{}, err
		}
	}
	c := startClient(ctx, s.lab.Container(clientHost))
	defer c.stop()
	if err := errors.Join(c.awaitService(ctx), on(owner, hasAddress)(ctx, s)); err != nil {
		return outcome{}, fmt.Errorf("the owner does not serve before the incident: %w", err)
	}

	if err := process.Pause(ctx, connectionAge); err != nil {
		return outcome{}, err
	}

	begin := time.Now()
	// Requests from the end of the window need their time to be answered.
	window, cancel := context.WithDeadline(ctx, begin.Add(s.incident.window+patience))
	defer cancel()
	if err := sequence(s.incident.steps...)(window, s); err != nil && window.Err() == nil {
		return outcome{}, err
	}
	<-window.Done()
	if ctx.Err() != nil {
		return outcome{}, context.Cause(ctx)
	}

	c.stop()
	seen := c.observations.timeline(begin, s.incident.window)
	line := fmt.Sprintf("%s %-27s %-16s requests %s, connection %s\n",
		begin.Format("15:04:05.0"), s.incident.name, s.setup.name, seen.requests, seen.connection)
	if stall := c.observations.longestStall(); stall > patience/2 {
		line += fmt.Sprintf("           the machine is overloaded: this client was not scheduled for %.1f s\n", stall.Seconds())
	}
	fmt.Print(line)
	s.log.WriteString(line)
	return seen.outcome(), nil
}

// close saves the site's logs, and removes the site.
func (s *site) close(ctx context.Context) error {
	if s.lab == nil {
		return nil
	}
	if s.backend != nil {
		s.backend.close()
	}
	return errors.Join(s.saveLogs(ctx), s.lab.Close())
}

func (s *site) saveLogs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, host := range s.topology.Members() {
		out, _, err := s.lab.Container(host).Run(ctx, s.setup.status+"\njournalctl --no-pager --output short-precise")
		if err != nil {
			out += err.Error() + "\n"
		}
		fmt.Fprintf(&s.log, "\n===== %s\n%s", host, out)
	}
	if err := os.MkdirAll(logDir, 0o755); err != nil {
		return err
	}
	name := fmt.Sprintf("%s.%s.%d.txt", s.incident.name, s.setup.name, s.run)
	return os.WriteFile(filepath.Join(logDir, name), s.log.Bytes(), 0o644)
}

// runScript runs a script on a host, and returns an error unless the script succeeds.
func runScript(ctx context.Context, host *nspawn.Host, script string) error {
	out, code, err := host.Run(ctx, "set -e\n"+script)
	if err == nil && code != 0 {
		err = fmt.Errorf("on %s: %s: exit code %d: %s", host.Name(), script, code, strings.TrimSpace(out))
	}
	return err
}
