package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// results has the result of each call by its name, and the memory of a daemon under daemonRow.
type results map[string]result

const daemonRow = "havend, after all calls"

const (
	// maxRuns is how often a quick call is repeated. Its result is the median.
	maxRuns = 3
	// repeatWithin is the time after which a call is not repeated any more.
	repeatWithin = 400 * time.Millisecond
)

// site is a lab with two nodes and a witness. All calls are made on n1.
type site struct {
	*testcluster.Cluster
	dir   string // has the inputs
	limit time.Duration
}

// measure makes all calls with a number of groups. It returns what it has measured even after an error.
func measure(p testcluster.Programs, groups int, limit time.Duration) (results, error) {
	dir, err := os.MkdirTemp("", "bench") // on the disk, not in memory: storing is part of every change
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := writeInputs(dir+"/inputs", groups); err != nil {
		return nil, err
	}
	etc := map[string]string{"ha.d/resource.d/service": serviceScript, "hosts": "10.77.1.11 n1\n10.77.1.12 n2\n"}
	l, err := lab.New(lab.Topology{Dir: dir, Nodes: []lab.NodeSpec{{Name: "n1", Etc: etc}, {Name: "n2", Etc: etc}, {Name: "w1"}}})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	cluster, err := testcluster.New(l, p, runnableCluster(groups))
	if err != nil {
		return nil, err
	}

	s := site{Cluster: cluster, dir: dir + "/inputs", limit: limit}
	var offline, online []call
	for _, c := range calls {
		switch {
		case groups == maxGroups && c.kind != addsGroup:
		case c.kind.needsCluster():
			online = append(online, c)
		default:
			offline = append(offline, c)
		}
	}
	all := results{}
	offlineErr := s.measureAll(offline, all)
	if err := s.start(groups); err != nil {
		return all, errors.Join(offlineErr, err)
	}
	onlineErr := s.measureAll(online, all)
	all[daemonRow] = result{Memory: peakMemory(s.Daemon("n1").PID())}
	return all, errors.Join(offlineErr, onlineErr)
}

// start starts the daemons, and waits until each group runs and could fail over.
func (s site) start(groups int) error {
	if err := s.Start(); err != nil {
		return err
	}
	return lab.Eventually(time.Minute, func() error {
		time.Sleep(time.Duration(groups) * 200 * time.Microsecond) // frequent requests for a large status would delay the start
		report, err := s.Status("n1")
		if err != nil {
			return err
		}
		running := slices.DeleteFunc(report.Groups, func(g api.GroupStatus) bool { return g.State != api.GroupRunning })
		if len(running) < groups {
			return fmt.Errorf("%d of %d groups are running", len(running), groups)
		}
		return s.Online("n1", nodes...)
	})
}

// measureAll adds the results of calls to all. It ends after a change that has timed out, because the cluster is then
// in an unknown state.
func (s site) measureAll(calls []call, all results) error {
	var failures []error
	for _, c := range calls {
		r, err := s.median(c)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		all[c.name] = r
		if r.TimedOut && c.isChange() {
			break
		}
	}
	return errors.Join(failures...)
}

func (c call) isChange() bool { return c.kind == changes || c.kind == addsGroup }

// isRepeatable reports whether a second call does the same work. The daemon keeps what it has served by HTTP for a
// moment, and a report is named after the current second.
func (c call) isRepeatable() bool { return !c.isChange() && !isURL(c.line) && c.kind != examines }

// median makes a call once or several times, and returns the result with the median time.
func (s site) median(c call) (result, error) {
	var runs []result
	begin := time.Now()
	for len(runs) == 0 || c.isRepeatable() && len(runs) < maxRuns && time.Since(begin) < repeatWithin {
		r, err := s.time(c.line)
		if err != nil {
			return result{}, err
		}
		runs = append(runs, r)
	}
	if c.undo != "" {
		if _, err := s.time(c.undo); err != nil {
			return result{}, err
		}
	}
	slices.SortFunc(runs, func(a, b result) int { return cmp.Compare(a.Time, b.Time) })
	return runs[(len(runs)-1)/2], nil
}

// time has the stopwatch make one call.
func (s site) time(line string) (r result, err error) {
	self, err := os.Executable()
	if err != nil {
		return r, err
	}
	args := []string{stopwatchArgument, s.limit.String(), s.dir}
	if !isURL(line) {
		args = append(args, s.Programs.Haven)
	}
	for word := range strings.FieldsSeq(line) {
		args = append(args, strings.ReplaceAll(word, "+", " "))
	}
	output, err := s.Lab.Node("n1").Run(s.limit+time.Minute, self, args...)
	if err != nil {
		return r, fmt.Errorf("%s: %s", line, cmp.Or(strings.TrimSpace(output), err.Error()))
	}
	err = json.Unmarshal([]byte(output), &r)
	return r, err
}

// peakMemory returns the peak of a process's resident memory in bytes, or 0 if the process has ended.
func peakMemory(pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nVmHWM:")
	var kibibytes int64
	_, _ = fmt.Sscan(rest, &kibibytes)
	return kibibytes << 10
}
