package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/lab/vm"
	"haven/test/scenario"
)

// waitTimeout is the timeout of every command and wait. It allows for a grace period of 90 s.
var waitTimeout = 3 * time.Minute

// site is a kernel lab with an NFS server.
type site struct {
	scenario.Topology
	lab   *vm.Lab
	hosts map[string]scenario.Host
	steps *log.Logger
	// fail ends the run from the background: it cancels the context of everything that the site does.
	fail context.CancelCauseFunc

	owner, standby string // as of the last findOwner
}

// withSite plays a set-up in a new lab, and calls use. It leaves the steps and the hosts' logs in a directory with
// the given name.
func withSite(ctx context.Context, o options, name, setUp string, use func(context.Context, *site) error) error {
	play, err := scenario.Parse("the set-up", setUp)
	if err != nil {
		return err
	}
	dir := filepath.Join(o.logs, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	steps, err := os.Create(filepath.Join(dir, "steps.log"))
	if err != nil {
		return err
	}
	defer steps.Close()
	fmt.Printf("%s: setting up; the logs go to %s\n", name, dir)

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s := &site{Topology: play.Topology, steps: log.New(steps, "", log.Lmicroseconds|log.LUTC), fail: fail}
	s.lab, err = vm.Open(ctx, s.Topology, vm.Options{Log: s.steps.Printf})
	if err != nil {
		return err
	}
	s.hosts = map[string]scenario.Host{}
	for _, name := range s.Hosts() {
		s.hosts[name], _ = s.lab.Host(name) // the lab has every host of its topology
	}

	player := &scenario.Player{Programs: o.programs, Out: steps}
	err = player.Play(ctx, play, s.lab)
	if err == nil {
		err = use(ctx, s)
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		s.steps.Print("FAILED: ", err)
		err = fmt.Errorf("%s: %w\nthe logs are in %s", name, err, dir)
	}
	return errors.Join(err, s.saveLogs(dir), s.lab.Close())
}

// query runs a script on a host, and returns its output. It must succeed.
func (s *site) query(ctx context.Context, host, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	out, code, err := s.hosts[host].Run(ctx, script)
	out = strings.TrimSpace(out)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %s", code, out)
	}
	if err != nil {
		return out, fmt.Errorf("on %s: %s: %w", host, script, err)
	}
	return out, nil
}

// run is like query, but records the script and its output as a step.
func (s *site) run(ctx context.Context, host, script string) error {
	s.steps.Printf("%s# %s", host, script)
	out, err := s.query(ctx, host, script)
	if out != "" {
		s.steps.Print(out)
	}
	return err
}

// await retries a condition until it is met. It records why it waits.
func (s *site) await(ctx context.Context, condition func() error) error {
	deadline := time.Now().Add(waitTimeout)
	recorded := map[string]bool{}
	for {
		begin := time.Now()
		err := condition()
		if err == nil {
			return nil
		}
		if !recorded[err.Error()] {
			recorded[err.Error()] = true
			s.steps.Print("waiting: ", err)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %v: %w", waitTimeout, err)
		}
		// A slow check has taken processor time from the hosts, so leave them more.
		pause := min(200*time.Millisecond+3*time.Since(begin), 2*time.Second)
		if process.Pause(ctx, pause) != nil {
			return context.Cause(ctx)
		}
	}
}

// awaitScript retries a script until it succeeds.
func (s *site) awaitScript(ctx context.Context, host, script string) error {
	return s.await(ctx, func() error {
		_, err := s.query(ctx, host, script)
		return err
	})
}

// findOwner finds the node with the virtual IP. It fails unless there is exactly one, and both copies are up to date.
func (s *site) findOwner(ctx context.Context) error {
	var with, without []string
	for _, node := range s.Nodes {
		if _, err := s.query(ctx, node, inSync); err != nil {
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

func (s *site) powerCut(host string) error {
	s.steps.Print("power cut of ", host)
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
const printState = `date -u; tail -n 99 /proc/uptime /proc/drbd /proc/locks 2>/dev/null; ss -tanoi
ps -eo pid,stat,time,wchan:25,args | grep -v ' I'
if [ ! -d /run/systemd/system ]; then
	dmesg --ctime | sed '1,/Run .init as init process/d'; cat /var/log/statd.log; ip neighbour; exit
fi
pgrep -x journalctl || ` + copyJournal + `
if command -v crm_mon; then timeout 5 crm_mon -1; else timeout 5 haven status --why; fi`

// saveLogs writes each host's console and present state to a file. It also works after an interrupt.
func (s *site) saveLogs(dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	return onEach(s.Hosts(), func(host string) error {
		state, _, err := s.hosts[host].Run(ctx, printState)
		if err != nil {
			state = err.Error()
		}
		console := strings.ReplaceAll(s.hosts[host].Console(), "\r", "")
		return os.WriteFile(filepath.Join(dir, host+".log"), []byte(console+"===== at the end\n"+state), 0o644)
	})
}
