package main

import (
	"context"
	"fmt"
	"time"

	"haven/test/chaos/campaign"
)

// The work of a move is measured on QEMU's instruction clock, on which the emulator's own cost does not show. Each
// machine has such a clock of its own, so the group stops and starts on a single node.

// loneResource is a step that defines DRBD on a RAM disk. The peer does not exist, so there is no fencing policy.
const loneResource = `file nodes /etc/drbd.d/r0.res
	resource r0 {
		device /dev/drbd0;
		disk /dev/ram0;
		meta-disk internal;
		on n1 { address 10.77.1.11:7788; }
		on n2 { address 10.77.1.99:7788; }
	}

`

// promoteLoneResource is a part of a script. Without the disconnect, a start would wait for the peer.
const promoteLoneResource = `	modprobe brd rd_nr=1 rd_size=65536
	drbdadm create-md --force r0
	drbdadm up r0
	drbdadm disconnect r0
	drbdadm primary --force r0
`

func havenAlone() string {
	return `lab kernel
nodes n1
client c1
packages ` + drbdStorage.packages + `
config
	cluster = "nfs"
	[nodes]
	n1 = ["10.77.1.11"]
	[groups.nfs]
	line = "n1 drbddisk::r0 Filesystem::/dev/drbd0::/srv/nfs nfs::/srv/nfs/export::10.77.1.0/24 10.77.1.100/24"
	split_brain = "accepted"
` + loneResource + `copy nodes /usr/local/bin/load-drbd test/scenarios/files/load-drbd
run n1:
	load-drbd
` + promoteLoneResource + `	mkfs.ext4 -q /dev/drbd0
	drbdadm secondary r0
start all
`
}

// loneNode is a manager on a single node. stop and start are commands that do not wait, and include DRBD's role.
type loneNode struct {
	manager     string
	setUp       func() string
	stop, start string
}

const setDRBDRole = "crm_resource --resource r0-clone --meta --set-parameter target-role --parameter-value "

var loneNodes = []loneNode{
	{haven.name, havenAlone, "haven resource stop nfs --no-wait", "haven resource start nfs --no-wait"},
	{pacemaker.name, pacemakerAlone, setDRBDRole + "Unpromoted", setDRBDRole + "Started"},
}

// key names the row for -only.
func (n loneNode) key() string { return n.manager + "/work" }

// timeRestart is a script whose arguments are the commands for the stop and the start. It prints for how many
// microseconds the virtual IP was away, and for how many of them the processor was idle. It waits for events, since
// polling would count as work. The kernel gives the idle time in hundredths of a second (proc_stat(5)).
const timeRestart = `#!/bin/bash
set -e
exec 3< <(exec ip -o monitor address 2>&1)
monitors=$!
exec 4< <(exec drbdsetup events2 r0 2>&1)
trap "kill $monitors $!" EXIT
await() {
	while read -r -u $1 line; do
		if [[ $line == $2 ]]; then return; fi
	done
	echo "the monitor has ended before the event $2"
	exit 1
}
read_clocks() {
	now=${EPOCHREALTIME/./}
	read -r _ _ _ _ idle iowait _ </proc/stat
	waited=$(((idle + iowait) * 10000))
}

sleep 2 # for the monitors to subscribe, and for the manager to finish its previous start
$1 >/dev/console 2>&1 &
await 3 'Deleted * ` + virtualIP + `/*'
read_clocks
begin=$now waited_before=$waited
await 4 'change resource *role:Secondary*'
$2 >/dev/console 2>&1 &
await 3 '[0-9]* ` + virtualIP + `/*'
read_clocks
echo $((now - begin)) $((waited - waited_before))
`

const timeRestartPath = "/usr/local/bin/time-restart"

// restart is one stop and start of the group, on the instruction clock.
type restart struct {
	working time.Duration // the processor executes instructions
	waiting time.Duration // for timers, and for the root disk
}

// parseRestart parses the output of timeRestart.
func parseRestart(out string) (restart, error) {
	var total, waiting time.Duration
	if _, err := fmt.Sscan(out, &total, &waiting); err != nil {
		return restart{}, fmt.Errorf("%s has printed %q instead of two times: %w", timeRestartPath, out, err)
	}
	return restart{working: (total - waiting) * time.Microsecond, waiting: waiting * time.Microsecond}, nil
}

// measure restarts the group that many times in a new lab, and reports the results so far after each.
func (n loneNode) measure(ctx context.Context, o options, runs int, r *report) error {
	o.instructionClock = true
	return withSite(ctx, o, n.setUp(), campaign.NewLog(n.manager+"-work", o.Verbose), func(ctx context.Context, s *site) error {
		if err := s.hosts["n1"].Put(ctx, timeRestartPath, []byte(timeRestart), 0o755); err != nil {
			return err
		}
		if err := s.run(ctx, "n1", "until "+hasAddress+"; do sleep 1; done"); err != nil {
			return err
		}
		c, err := s.openClient(ctx, "c1", "defaults")
		if err != nil {
			return err
		}
		writes := &progress{name: "writes"}
		go func() { s.fail(probeWrites(ctx, c, writes)) }()

		var restarts []restart
		for range runs {
			latest, err := n.restart(ctx, s, writes)
			if err != nil {
				return err
			}
			s.log.Announcef("%.3f s of work, %.3f s of waiting", latest.working.Seconds(), latest.waiting.Seconds())
			restarts = append(restarts, latest)
			r.Work[n.manager] = summarizeRestarts(restarts)
			if err := r.save(o); err != nil {
				return err
			}
		}
		return nil
	})
}

// restart waits until the client writes, so that the server has its state, and then times a stop and a start.
func (n loneNode) restart(ctx context.Context, s *site, writes *progress) (restart, error) {
	// On the client's clock the previous restart took so long that its next retransmission may be a minute away.
	if err := s.run(ctx, "c1", "ss --tcp --kill dst "+virtualIP+" || true"); err != nil {
		return restart{}, err
	}
	now := time.Now()
	if err := s.await(ctx, func() error { return writes.checkSince(now) }); err != nil {
		return restart{}, err
	}
	out, err := s.query(ctx, "n1", fmt.Sprintf("%s '%s' '%s'", timeRestartPath, n.stop, n.start))
	if err != nil {
		return restart{}, err
	}
	return parseRestart(out)
}
