package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"haven/test/bench/nfsincident"
	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
)

// clientAsTarget is the topology of a shared disk that the only client exports, on storageLink.
const clientAsTarget = "links 2\nsan c1 260M"

// incidentCluster is a cluster that plays incidents one after the other, since its set-up takes longer than they do.
type incidentCluster struct {
	setup     string // the column of the table
	scenario  string
	manager   manager
	storage   storage
	incidents []string // only the last may harm the owner, since that is not repaired
}

func incidentClusters(o options) []incidentCluster {
	hangs := []string{nfsincident.HungStandby, nfsincident.HungOwner}
	pathLoss := []string{nfsincident.LostPath}
	timing := ""
	if o.deadtime != "" {
		timing = fmt.Sprintf("\tdeadtime = %q", o.deadtime)
	}
	shared := storages["shared"]
	shared.topology = clientAsTarget
	withoutDRBD := pacemaker
	withoutDRBD.ready = "crm_resource --wait"

	return []incidentCluster{
		{nfsincident.Haven, havenSetUp(drbdStorage, "c1", timing, "", o.lease), haven, drbdStorage, hangs},
		{nfsincident.Haven, havenSetUp(shared, "c1", timing, "", o.lease), haven, shared, pathLoss},
		{nfsincident.Pacemaker, pacemakerMonitoringDRBD(o.lease), pacemaker, drbdStorage, hangs},
		{nfsincident.Pacemaker, pacemakerMonitoringSharedDisk(o.lease), withoutDRBD, shared, pathLoss},
	}
}

// incidentRun measures cells of make -C test bench-incidents.
type incidentRun struct {
	options
	results io.Writer // must be safe for concurrent use
}

// playIncidents measures the cells that -only chooses, and appends each result to a file at once. A lab that fails does
// not stop the others.
func playIncidents(ctx context.Context, o options, file string) error {
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	r := incidentRun{options: o, results: out}
	var failures []error
	for _, c := range incidentClusters(o) {
		failures = append(failures, r.playCluster(ctx, c))
	}
	failures = append(failures, r.playSingleServers(ctx), out.Close())
	return errors.Join(failures...)
}

// choose returns those incidents whose cell matches -only.
func (r incidentRun) choose(setup string, incidents ...string) []string {
	return slices.DeleteFunc(slices.Clone(incidents), func(incident string) bool {
		return !r.Only.MatchString(nfsincident.Key(setup, incident))
	})
}

// playCluster plays a cluster's incidents. If one fails after another has been measured in the same lab, that may be the
// cause, so it gets a new lab.
func (r incidentRun) playCluster(ctx context.Context, c incidentCluster) error {
	r.storage = c.storage
	remaining := r.choose(c.setup, c.incidents...)
	var failures []error
	for len(remaining) > 0 {
		measured := 0
		log := campaign.NewLog(c.setup+"-"+remaining[0], r.Verbose)
		err := withSite(ctx, r.options, c.scenario, log, func(ctx context.Context, s *site) (err error) {
			measured, err = r.playInTurn(ctx, s, c, remaining)
			return err
		})
		failures = append(failures, err)
		if measured == 0 {
			break
		}
		remaining = remaining[measured:]
	}
	return errors.Join(failures...)
}

// playInTurn returns how many of the incidents it has measured.
func (r incidentRun) playInTurn(ctx context.Context, s *site, c incidentCluster, incidents []string) (int, error) {
	if err := s.settle(ctx, c.manager); err != nil {
		return 0, err
	}
	mounted, err := s.openClient(ctx, "c1", "defaults")
	if err != nil {
		return 0, err
	}
	client := s.observe(ctx, mounted)
	for i, incident := range incidents {
		if i > 0 {
			if err := s.repairStandby(ctx, c.manager); err != nil {
				return i, fmt.Errorf("before %s: %w", incident, err)
			}
		}
		if err := s.awaitArmed(ctx, c.manager); err != nil {
			return i, err
		}
		// The owner's journal must outlast its reset.
		if _, err := s.query(ctx, s.owner, "pgrep -x journalctl && exit\n"+followJournal); err != nil {
			return i, err
		}
		victim := s.owner
		if incident == nfsincident.HungStandby {
			victim = s.standby
		}
		if err := r.measure(ctx, s, client, cell{c.setup, incident, victim}); err != nil {
			return i, err
		}
	}
	return len(incidents), nil
}

// repairStandby ends the hang of the standby's disk, and waits until a failover is possible again.
func (s *site) repairStandby(ctx context.Context, m manager) error {
	standby := s.hosts[s.standby]
	err := standby.(scenario.DiskFaults).RestoreDisks()
	if errors.Is(err, scenario.ErrOff) { // it was fenced
		err = standby.PowerOn(ctx)
	}
	if err != nil {
		return err
	}
	return s.settle(ctx, m)
}

// cell is an incident in one setup.
type cell struct {
	setup, incident string
	victim          string // the host with the fault; empty if the setup has no such host
}

func (c cell) inject(s *site) error {
	s.log.Announcef("%s begins, and lasts for at most %v", c.incident, nfsincident.Window)
	switch {
	case c.victim == "":
		return nil
	case c.incident == nfsincident.LostPath:
		return s.hosts[c.victim].Cut(storageLink)
	default:
		return s.hosts[c.victim].(scenario.DiskFaults).HangDisks()
	}
}

// measure plays a cell, and writes its result.
func (r incidentRun) measure(ctx context.Context, s *site, client *observer, c cell) error {
	result, err := client.measure(ctx, s, func() error { return c.inject(s) })
	if err != nil {
		return fmt.Errorf("%s: %w", nfsincident.Key(c.setup, c.incident), err)
	}
	result.Setup = c.setup
	result.Incident = c.incident
	if c.setup == nfsincident.Haven {
		result.Deadtime = r.deadtime
	}
	s.log.Announcef("%s: %.1f s without service; errors: %t; needs an operator: %t",
		c.incident, result.Lost.Seconds(), result.SawErrors, result.NeedsOperator)
	return json.NewEncoder(r.results).Encode(result)
}

// singleServersSetUp has two independent servers with Debian's settings: n1 on a disk of its own, and n2 on iSCSI.
func singleServersSetUp() string {
	return `lab kernel
nodes n1 n2
client c1
packages ` + storages["shared"].packages + `
disk n1 260M
` + clientAsTarget + `
file nodes /etc/exports
	` + export + ` 10.77.1.0/24(rw,sync,no_subtree_check)
run nodes:
	disk=` + scenario.SharedDiskPath + `
	if [ "$(uname -n)" = n1 ]; then
		disk=/dev/vdc
		ip address add ` + virtualIP + `/24 dev eth0
	fi
	mkfs.ext4 -q $disk
	mount --mkdir $disk /srv/nfs
	install -d -o nobody -g nogroup ` + export + `
	systemctl start rpcbind.service nfs-server.service
run c1: mount --mkdir 10.77.1.12:` + export + ` /n2
`
}

// playSingleServers plays the incidents without a cluster. The hung disk and the lost path each last for the whole window,
// during which their servers are idle, so they are played at the same time.
func (r incidentRun) playSingleServers(ctx context.Context) error {
	plan := map[string][]string{
		"n1": r.choose(nfsincident.Single, nfsincident.HungStandby, nfsincident.HungOwner),
		"n2": r.choose(nfsincident.Single, nfsincident.LostPath),
	}
	if len(plan["n1"])+len(plan["n2"]) == 0 {
		return nil
	}
	log := campaign.NewLog("single-nfs", r.Verbose)
	return withSite(ctx, r.options, singleServersSetUp(), log, func(ctx context.Context, s *site) error {
		first, err := s.openClient(ctx, "c1", "defaults")
		if err != nil {
			return err
		}
		mounts := map[string]*client{"n1": first, "n2": {name: first.name, dir: "/n2", files: first.files}}
		return onEach(s.Nodes, func(server string) error {
			client := s.observe(ctx, mounts[server])
			for _, incident := range plan[server] {
				c := cell{setup: nfsincident.Single, incident: incident}
				if incident != nfsincident.HungStandby {
					c.victim = server
				}
				if err := r.measure(ctx, s, client, c); err != nil {
					return err
				}
			}
			return nil
		})
	})
}
