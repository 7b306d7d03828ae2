package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
	"haven/test/lab/vm"
)

// waitTimeout is the timeout of every command and wait. It allows for a grace period of 90 s, and for the 150 s that all
// members need to boot at once and start the group.
var waitTimeout = 4 * time.Minute

// site is a kernel lab with an NFS server.
type site struct {
	scenario.Topology
	storage storage
	lab     *vm.Lab
	hosts   map[string]scenario.Host
	log     *campaign.Log
	// fail ends the run from the background: it cancels the context of everything that the site does.
	fail context.CancelCauseFunc

	owner, standby string // as of the last findOwner
}

// openSite plays a set-up in a new lab. fail must cancel ctx.
func openSite(ctx context.Context, o options, setUp string, log *campaign.Log, fail context.CancelCauseFunc) (*site, error) {
	play, err := scenario.Parse("the set-up", setUp)
	if err != nil {
		return nil, err
	}
	log.Announcef("setting up")
	s := &site{Topology: play.Topology, storage: o.storage, log: log, fail: fail, hosts: map[string]scenario.Host{}}
	s.lab, err = vm.Open(ctx, s.Topology, vm.Options{Log: log.Printf, Modules: o.modules, InstructionClock: o.instructionClock})
	if err != nil {
		return nil, err
	}
	for _, name := range s.Hosts() {
		s.hosts[name], _ = s.lab.Host(name) // the lab has every host of its topology
	}

	player := &scenario.Player{Programs: o.programs, Out: log}
	if err := player.Play(ctx, play, s.lab); err != nil {
		err = o.Report(ctx, log, s.Logs, err)
		return nil, errors.Join(err, s.lab.Close())
	}
	if version := s.lab.DRBDVersion(ctx); version != "" {
		log.Announcef("the nodes have loaded DRBD %s", version)
	}
	return s, nil
}

// query runs a script on a host, and returns its output. It must succeed.
func (s *site) query(ctx context.Context, host, script string) (string, error) {
	out, err := campaign.Output(ctx, s.hosts[host], waitTimeout, script)
	if err != nil {
		return out, fmt.Errorf("on %s: %s: %w", host, script, err)
	}
	return out, nil
}

// run is like query, but records the script and its output as a step.
func (s *site) run(ctx context.Context, host, script string) error {
	s.log.Printf("%s# %s", host, script)
	out, err := s.query(ctx, host, script)
	if out != "" {
		s.log.Printf("%v", out)
	}
	return err
}

// await retries a condition until it is met. It records why it waits.
func (s *site) await(ctx context.Context, condition func() error) error {
	return campaign.Await(ctx, s.log, waitTimeout, condition)
}

// awaitScript retries a script until it succeeds.
func (s *site) awaitScript(ctx context.Context, host, script string) error {
	return s.await(ctx, func() error {
		_, err := s.query(ctx, host, script)
		return err
	})
}

// findOwner finds the node with the virtual IP. It fails unless there is exactly one, and the storage is in sync.
func (s *site) findOwner(ctx context.Context) error {
	var with, without []string
	for _, node := range s.Nodes {
		if _, err := s.query(ctx, node, s.storage.inSync); err != nil {
			return err
		}
		if _, err := s.query(ctx, node, hasAddress); err == nil {
			with = append(with, node)
		} else {
			without = append(without, node)
		}
	}
	if len(with) != 1 {
		return fmt.Errorf("%d nodes have the virtual IP", len(with))
	}
	s.owner = with[0]
	s.standby = without[0]
	return nil
}

// machine returns a host with what only the kernel lab can do.
func (s *site) machine(host string) *vm.Machine { return s.hosts[host].(*vm.Machine) }

func (s *site) powerCut(host string) error {
	s.log.Printf("power cut of %v", host)
	return s.hosts[host].PowerCut()
}

// onEach calls do for all hosts at the same time.
func onEach(hosts []string, do func(host string) error) error {
	failures := make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() { failures[i] = do(host) })
	}
	all.Wait()
	return errors.Join(failures...)
}

// These scripts copy the new part of a journal to the console, which outlasts a power cut.
const (
	newJournal    = "journalctl --quiet --utc --output short-precise --cursor-file /run/lab-cursor"
	copyJournal   = newJournal + " | " + scenario.WithoutBoot + " >/dev/console"
	followJournal = copyJournal + "; " + newJournal + " --follow >/dev/console &"
)

// printState touches no mount, since those may hang.
const printState = `date -u; tail -n 99 /proc/uptime /proc/locks 2>/dev/null; ss -tanoi
if [ -d /sys/module/drbd ]; then timeout 2 drbdsetup status --verbose --statistics; fi
ps -eo pid,stat,rtprio,time,wchan:25,args | grep -v ' I'
if [ ! -d /run/systemd/system ]; then
	dmesg --ctime | sed '1,/Run .init as init process/d'; cat /var/log/statd.log; ip neighbour; exit
fi
pgrep -x journalctl || ` + copyJournal + `
if command -v crm_mon; then timeout 5 crm_mon -1; else timeout 5 haven status --why; fi`

// Logs returns each host's console and present state.
func (s *site) Logs(ctx context.Context) map[string]string {
	var mu sync.Mutex
	files := map[string]string{}
	_ = onEach(s.Hosts(), func(host string) error {
		state, err := campaign.Output(ctx, s.hosts[host], time.Minute, printState)
		if err != nil {
			state = err.Error() // it has the output
		}
		mu.Lock()
		defer mu.Unlock()
		files[host+".log"] = strings.ReplaceAll(s.hosts[host].Console(), "\r", "")
		files[host+".state.txt"] = state
		return nil
	})
	return files
}
