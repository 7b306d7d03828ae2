package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

const busyLoop = "busy-loop" // the argument that makes the program burn a core

// keepBusy starts busy loops. stop ends them, also after an error.
func keepBusy(n int) (stop func(), err error) {
	var loops []*exec.Cmd
	stop = func() {
		for _, loop := range loops {
			_ = loop.Process.Kill()
			_ = loop.Wait()
		}
	}
	for range n {
		loop := exec.Command("/proc/self/exe", busyLoop)
		// With autogroups, the loops of one session together would get only as much time as one daemon.
		loop.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := loop.Start(); err != nil {
			return stop, err
		}
		loops = append(loops, loop)
	}
	return stop, nil
}

// watchPeriod is how long each start is watched. It exceeds the lifetime of an address that is not renewed.
const watchPeriod = 6 * time.Second

// checkUnderLoad starts new clusters on a busy machine, and watches the last one for the duration.
// It fails on a false alarm, and if an address expires or moves.
func checkUnderLoad(p testcluster.Programs, groups, starts int, duration time.Duration) error {
	fmt.Printf("%s that prefer n1, beside %s: %s, then %v\n",
		phrase.Count(groups, "group"), phrase.Count(*busyLoops, "busy loop"), phrase.Count(starts, "start"), duration)
	if !lab.Realtime() {
		fmt.Println("(without root: the daemons cannot raise their priority)")
	}
	stop, err := keepBusy(*busyLoops)
	defer stop()
	if err != nil {
		return err
	}

	var failures []error
	for i := 1; i <= starts; i++ {
		watch := watchPeriod
		if i == starts {
			watch = duration
		}
		fmt.Printf("start %d: ", i)
		err := havenWith(p, groups).withSite(func(s *site) error { return s.checkStable(groups, watch) })
		if err != nil {
			fmt.Println("FAILED")
			failures = append(failures, fmt.Errorf("start %d: %w", i, err))
		}
	}
	if len(failures) == 0 {
		fmt.Println("no false alarm, and no address has expired")
	}
	return errors.Join(failures...)
}

// checkStable starts the daemons, and watches them for the duration after all groups run.
func (s *site) checkStable(groups int, duration time.Duration) error {
	owner, err := s.lab.Node("n1").LogAddresses(pool)
	if err != nil {
		return err
	}
	defer owner.Stop()
	standby, err := s.lab.Node("n2").LogAddresses(pool)
	if err != nil {
		return err
	}
	defer standby.Stop()

	took, err := s.startAll(groups)
	if err == nil {
		time.Sleep(duration)
		err = s.awaitStandby()
	}
	warnings, alarm := findFalseAlarm(s.Logs())
	err = errors.Join(err, alarm, checkNoChange(owner, false, "n1 has lost"), checkNoChange(standby, true, "n2 has got"))
	if err != nil {
		return err
	}
	fmt.Printf("all started after %v; %s of late heartbeats or pauses in %v\n",
		took.Round(time.Millisecond), phrase.Count(warnings, "warning"), duration)
	return nil
}

// findFalseAlarm returns the first false alarm in the logs of a cluster in which nothing has failed.
func findFalseAlarm(logs string) (warnings int, alarm error) {
	elections := 0
	for _, n := range parseNotices(logs) {
		switch n.kind {
		case api.NoticeLate, api.NoticePaused:
			warnings++
		case api.NoticeCoordinator:
			elections++
			if elections == 1 {
				continue
			}
			fallthrough
		case api.NoticeSilent, api.NoticeLeaseExpired, api.NoticeFailed, api.NoticeStartFailed:
			return warnings, fmt.Errorf("a false alarm on %s: %s", n.node, n.line)
		}
	}
	if elections == 0 {
		return warnings, errors.New("the logs show no election, so an alarm would not be found there either")
	}
	return warnings, nil
}

// checkNoChange returns an error if the log shows an added address or, if added is false, a removed one.
func checkNoChange(log *lab.AddressLog, added bool, what string) error {
	changes, complete := log.Changes()
	changes = slices.DeleteFunc(changes, func(c lab.AddressChange) bool { return c.Added != added })
	if len(changes) > 0 {
		return fmt.Errorf("%s addresses %d times, first %s at %s",
			what, len(changes), changes[0].Address, changes[0].At.Format("15:04:05.000"))
	}
	if !complete {
		return errors.New("the kernel has dropped events about addresses: run as root, or raise net.core.rmem_max")
	}
	return nil
}
