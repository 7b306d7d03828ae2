package doctor

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
)

const isolatedAtBoot = "a booting node cannot reach the other nodes at first, and declares them dead"

// checkBridgeSTP finds links over a bridge whose spanning tree blocks a port for initdead or longer.
// A port listens for one forward delay, and learns for another.
func checkBridgeSTP(ctx context.Context, m *Machine) (found []problem.Problem) {
	if m.Cluster == nil {
		return nil
	}
	for _, i := range m.interfacesWith(m.linkAddresses()) {
		for _, name := range m.deviceStack(i.Name) {
			dir := "/sys/class/net/" + name + "/bridge/"
			blocked := 2 * time.Duration(parseInt(m.read(dir+"forward_delay"))) * time.Second / 100
			if m.read(dir+"stp_state") == "1" && blocked >= m.Cluster.Initdead { // 2 is rapid STP, run by a daemon
				found = append(found, problem.Problem{
					Subject:  problem.Subject{Part: name},
					Headline: fmt.Sprintf("STP on %s blocks traffic for %s after a port comes up", name, phrase.Duration(blocked)),
					Cause:    "initdead is only " + phrase.Duration(m.Cluster.Initdead),
					Fix: fmt.Sprintf(
						"if the bridge cannot form a loop, run ip link set %s type bridge stp_state 0, and %s; otherwise %s",
						name, m.disableSTPFix(ctx, name), initdeadFix(blocked)),
				})
			}
		}
	}
	return found
}

// disableSTPFix says how to turn STP off in the network configuration that creates the bridge.
func (m *Machine) disableSTPFix(ctx context.Context, bridge string) string {
	connection, _ := m.Run(ctx, "nmcli", "-g", "GENERAL.CONNECTION", "device", "show", bridge)
	connection = strings.TrimSpace(connection)
	switch {
	case connection != "":
		return fmt.Sprintf("run nmcli connection modify %q bridge.stp no", connection)
	case len(m.glob("/etc/netplan/*.yaml")) > 0:
		return "set stp: false in its parameters in /etc/netplan"
	case len(m.glob("/etc/systemd/network/*.netdev")) > 0:
		return "set STP=no in its .netdev in /etc/systemd/network"
	}
	return "set bridge_stp off in /etc/network/interfaces"
}

func initdeadFix(blocked time.Duration) string {
	return fmt.Sprintf(`set initdead = "%.0fs" in haven.toml`, 2*blocked.Seconds())
}

// deviceStack returns an interface and those below it, such as a VLAN, its bridge and its card. It
// stops at an interface with several lower ones.
func (m *Machine) deviceStack(name string) []string {
	if lower := m.glob("/sys/class/net/" + name + "/lower_*"); len(lower) == 1 {
		return append([]string{name}, m.deviceStack(strings.TrimPrefix(path.Base(lower[0]), "lower_"))...)
	}
	return []string{name}
}

// A switch's spanning tree shows only in its effect. These facts are durations.
const (
	factAge      = "age of the daemon"
	factIsolated = "deaf at boot"
)

// bootFacts adds the facts that the switches check compares.
func bootFacts(m *Machine, known map[string]string) {
	const (
		booting = 5 * time.Minute // a daemon that starts later finds its ports open
		longest = time.Minute     // spanning tree takes up to 50 s: more has another cause
	)
	d := m.Daemon
	if d == nil {
		return
	}
	known[factAge] = (d.Now - d.Started).Round(time.Second).String()
	isolated := d.FirstContact - d.Started
	if d.Started < booting && isolated >= m.Cluster.Initdead && isolated <= longest {
		known[factIsolated] = isolated.Round(time.Second).String()
	}
}

var slowSwitch = warns("switches", "A node reached no peer for initdead after its boot, although another was up.", isolatedAtBoot)

// checkSwitchSTP finds nodes that heard no other node after boot, although one was up.
func checkSwitchSTP(all []control.Diagnosis) {
	fact := func(e control.Diagnosis, name string) time.Duration {
		d, _ := time.ParseDuration(e.Facts[name]) // 0 where it is not known
		return d
	}
	for i, e := range all {
		older := slices.IndexFunc(all, func(o control.Diagnosis) bool { return fact(o, factAge) > fact(e, factAge) })
		if isolated := fact(e, factIsolated); isolated > 0 && older >= 0 {
			all[i].Findings = append(all[i].Findings, slowSwitch.complete(e.Node, problem.Problem{
				Headline: fmt.Sprintf("after booting, %s reached no node for %s although %s was up", e.Node, phrase.Duration(isolated), all[older].Node),
				Cause:    "probably STP on its switch port",
				Fix:      "make its switch port an edge port (portfast); otherwise " + initdeadFix(isolated),
			}))
		}
	}
}
