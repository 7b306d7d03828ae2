package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// step is one action of an incident. A step for a host that the setup does not have does nothing.
type step func(context.Context, *site) error

func sequence(steps ...step) step { return repeat(1, steps...) }

func repeat(times int, steps ...step) step {
	return func(ctx context.Context, s *site) error {
		for range times {
			for _, next := range steps {
				if err := next(ctx, s); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func together(steps ...step) step {
	return func(ctx context.Context, s *site) error {
		failures := make([]error, len(steps))
		var all sync.WaitGroup
		for i, one := range steps {
			all.Go(func() { failures[i] = one(ctx, s) })
		}
		all.Wait()
		return errors.Join(failures...)
	}
}

func wait(d time.Duration) step {
	return func(ctx context.Context, _ *site) error { return process.Pause(ctx, d) }
}

// withHost returns a step that acts on a host, if the setup has that host.
func withHost(name string, action func(context.Context, *nspawn.Host) error) step {
	return func(ctx context.Context, s *site) error {
		host := s.lab.Container(name)
		if host == nil {
			return nil
		}
		return action(ctx, host)
	}
}

// do calls a method of a host.
func do(name string, method func(*nspawn.Host) error) step {
	return withHost(name, func(_ context.Context, host *nspawn.Host) error { return method(host) })
}

// on runs a script on a host.
func on(name, script string) step {
	return withHost(name, func(ctx context.Context, host *nspawn.Host) error { return runScript(ctx, host, script) })
}

func powerOn(name string) step {
	return withHost(name, func(ctx context.Context, host *nspawn.Host) error { return host.PowerOn(ctx) })
}

// shutDown powers a host off cleanly, and waits until it is off.
func shutDown(name string) step {
	return withHost(name, func(ctx context.Context, host *nspawn.Host) error {
		// The signal makes systemd start poweroff.target. Unlike systemctl, it cannot be refused.
		if err := runScript(ctx, host, "kill -s RTMIN+4 1"); err != nil {
			return err
		}
		for {
			if _, err := host.Path("/"); errors.Is(err, scenario.ErrOff) {
				return nil
			}
			if err := process.Pause(ctx, tick); err != nil {
				return err
			}
		}
	})
}

// pullCable unplugs the owner from the clients' network for a time.
func pullCable(d time.Duration) step {
	return sequence(
		do(owner, func(host *nspawn.Host) error { return host.Cut(1) }),
		wait(d),
		do(owner, func(host *nspawn.Host) error { return host.Join(1) }))
}

// rebootSwitch takes all hosts' links to the clients' network down for a time.
func rebootSwitch(d time.Duration) step {
	var cut, join []step
	for _, name := range []string{owner, standby, witness, clientHost} {
		cut = append(cut, do(name, func(host *nspawn.Host) error { return host.Cut(1) }))
		join = append(join, do(name, func(host *nspawn.Host) error { return host.Join(1) }))
	}
	return sequence(together(cut...), wait(d), together(join...))
}

// extendUnit adds lines to the section [Service] of nginx's unit on all nodes.
func extendUnit(lines string) step {
	script := "mkdir -p /etc/systemd/system/nginx.service.d\n" +
		"echo '[Service]\n" + lines + "' >/etc/systemd/system/nginx.service.d/incident.conf\n" +
		"systemctl daemon-reload"
	return sequence(on(owner, script), on(standby, script))
}

// signalService sends a signal to all processes of nginx on the owner.
func signalService(signal string) step { return on(owner, signalUnits(signal, "nginx")) }

// signalDaemon sends a signal to all processes of the cluster software on the owner.
func signalDaemon(signal string) step {
	return func(ctx context.Context, s *site) error { return on(owner, signalUnits(signal, s.setup.units))(ctx, s) }
}

// signalUnits returns a script that signals the processes of systemd units. A process may end meanwhile, and a unit
// may have been stopped since it was frozen, so only the signal that begins a fault must find a process.
func signalUnits(signal, units string) string {
	return fmt.Sprintf(`pids=
for unit in %s; do
	pids="$pids $(ps -eo pid=,unit= | awk -v unit=$unit.service '$2 == unit { print $1 }')"
	[ -n "${pids# }" ] || [ %[2]s = CONT ]
done
for pid in $pids; do kill -s %[2]s $pid || true; done`, units, signal)
}

// loss names the frames that hosts lose: an expression of nftables for each receiver. Frames are dropped where they
// arrive, because a sender's own firewall would report an error to the sending program.
type loss map[string]string

// The lab numbers the hardware addresses, and the owner is always the first host.
const fromOwner = "ether saddr 02:77:00:00:00:0b"

const (
	everyFifth = "numgen random mod 5 0"
	large      = "meta length gt 1200"
)

// The client's host also has the router's address.
const (
	fromClient    = "ip saddr { " + clientHost + ", " + routerAddress + " }"
	notFromClient = "ip saddr != { " + clientHost + ", " + routerAddress + " }"
)

var (
	betweenOwnerAndClient = loss{owner: fromClient, clientHost: fromOwner}
	betweenMembers        = loss{owner: notFromClient, standby: notFromClient, witness: notFromClient}
	everywhere            = loss{owner: "", standby: "", witness: "", clientHost: ""}
)

// ownerLoses returns the loss of such frames on their way to the owner, and from it.
func ownerLoses(frames string) loss {
	sent := fromOwner + " " + frames
	return loss{owner: frames, standby: sent, witness: sent, clientHost: sent}
}

// begin makes the first link lose the frames.
func (l loss) begin() step {
	var steps []step
	for host, frames := range l {
		steps = append(steps, on(host, "nft 'add table netdev loss; "+
			"add chain netdev loss arriving { type filter hook ingress device eth0 priority 0; }; "+
			"add rule netdev loss arriving "+frames+" drop'"))
	}
	return together(steps...)
}

// drop makes the first link lose frames for a time.
func drop(d time.Duration, lost loss) step {
	var end []step
	for host := range lost {
		end = append(end, on(host, "nft delete table netdev loss"))
	}
	return sequence(lost.begin(), wait(d), together(end...))
}

func stopBackend(_ context.Context, s *site) error { return s.backend.pages.Close() }

func restartBackend(ctx context.Context, s *site) error { return s.backend.servePages(ctx) }

// delayBackend sets the time that the backend takes for a page.
func delayBackend(d time.Duration) step {
	return func(_ context.Context, s *site) error {
		s.backend.delay.Store(int64(d))
		return nil
	}
}
