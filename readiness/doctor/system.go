package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// conflictingPrograms are other programs that move addresses or services. Corosync alone does not, and Proxmox
// needs it.
var conflictingPrograms = []string{"pacemaker", "heartbeat", "keepalived", "ldirectord", "sbd", "drbd-reactor", "ucarp",
	"vrrpd"}

// checkOtherManagers finds other cluster managers that are running or enabled. During a migration or a trial they
// are expected.
func checkOtherManagers(ctx context.Context, m *Machine) (found []problem.Problem) {
	isTrial := m.Cluster != nil && m.Cluster.Inert()
	if m.Replaces != "" || isTrial {
		return nil
	}
	units := m.units(ctx, conflictingPrograms...)
	for _, name := range conflictingPrograms {
		u := units[name]
		if m.managesUnit(name) || !u.active() && !u.enabled() {
			continue
		}
		how := "is running"
		if !u.active() {
			how = "is enabled at boot"
		}
		f := problem.Problem{Part: name,
			Headline: name + " " + how, Fix: "systemctl disable --now " + phrase.Shell(name) + ", once Haven has adopted its groups"}
		if m.Daemon == nil { // there is no conflict yet, and stopping the other manager would stop its services
			f.Level = problem.Warn
			f.Fix = "to take over its services, follow the plan that haven convert prints; otherwise run systemctl disable --now " + phrase.Shell(name)
		}
		found = append(found, f)
	}
	return found
}

// managesUnit reports whether a unit belongs to a group or a check of the cluster.
func (m *Machine) managesUnit(unit string) bool {
	if m.Cluster == nil {
		return false
	}
	is := func(name string) bool { return unitOf(name) == unit }
	inCheck := slices.ContainsFunc(m.Cluster.Checks, func(c config.ServiceCheck) bool {
		return is(c.Everywhere) || is(c.Subject)
	})
	inGroup := slices.ContainsFunc(m.Cluster.Groups, func(g config.Group) bool {
		return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return is(r.Agent) })
	})
	return inCheck || inGroup
}

// checkDaemon finds a havend that has failed, keeps restarting, or is not enabled at boot.
func checkDaemon(ctx context.Context, m *Machine) []problem.Problem {
	unit := m.unit()
	u := m.units(ctx, unit)[unit]
	log := "see journalctl -u " + phrase.Shell(unit) + " -n 20"
	switch {
	case u.activeState == "failed":
		return oneFinding(log+", then run systemctl restart "+phrase.Shell(unit), "havend has exited with an error and was not restarted")
	case u.activeState == "activating" && u.restarts > 0: // with Restart=always the unit is never "failed"
		return oneFinding(log, "havend is not running, and has been restarted %d times", u.restarts)
	case u.active() && u.fileState == "disabled":
		return oneFinding("systemctl enable "+phrase.Shell(unit), "havend is not enabled at boot")
	}
	return nil
}

// checkUpgrade finds a daemon whose program has been replaced (proc_pid_exe(5)).
func checkUpgrade(_ context.Context, m *Machine) []problem.Problem {
	link, _ := os.Readlink(m.Root + "/proc/self/exe")
	if file, replaced := strings.CutSuffix(link, " (deleted)"); replaced && m.Daemon != nil {
		return oneFinding("run haven node renew; services keep running",
			"%s has been replaced, but the old daemon is still running", file)
	}
	return nil
}

// checkHostname compares the machine's name with [nodes], now and after the next boot.
func checkHostname(_ context.Context, m *Machine) []problem.Problem {
	afterBoot, _, _ := strings.Cut(m.read("/etc/hostname"), "\n")
	fix := "hostnamectl set-hostname NAME"
	if m.exists("/etc/cloud/cloud.cfg") {
		fix += ", and set preserve_hostname: true in /etc/cloud/cloud.cfg"
	}
	short := func(name string) string {
		name, _, _ = strings.Cut(name, ".")
		return strings.ToLower(name)
	}
	switch {
	case m.Host == "":
	case m.Cluster != nil && m.Node == "":
		var names []string
		for _, n := range m.Cluster.Nodes {
			names = append(names, n.Name)
		}
		return []problem.Problem{{
			Level:    problem.Crit,
			Headline: fmt.Sprintf("the host name %s is not in [nodes]", m.Host),
			Cause:    "[nodes] has " + strings.Join(names, ", "),
			Fix:      fix,
		}}
	case short(afterBoot) == short(m.Node): // the next boot would repair the host name
	case afterBoot != "" && afterBoot != "localhost" && short(afterBoot) != short(m.Host):
		return []problem.Problem{{
			Headline: "the host name will change at the next boot",
			Cause:    fmt.Sprintf("the host name is %s, but /etc/hostname has %s", m.Host, afterBoot),
			Fix:      strings.Replace(fix, "NAME", m.Host, 1),
		}}
	}
	return nil
}

// checkNameResolution finds fence devices and mail servers whose host names do not resolve.
func checkNameResolution(ctx context.Context, m *Machine) (found []problem.Problem) {
	if m.Cluster == nil {
		return nil
	}
	type named struct{ name, what string }
	var all []named
	for _, d := range m.Cluster.Fencing {
		for _, key := range []string{"ip", "ipaddr"} {
			all = append(all, named{d.Params[key], "[fencing." + d.Name + "]"})
		}
	}
	for _, a := range m.Cluster.Alerts {
		host, _, _ := net.SplitHostPort(a.SMTP)
		all = append(all, named{host, "[alerts." + a.Name + "]"})
	}
	if _, ok := m.Run(ctx, "getent", "ahosts", "localhost"); !ok {
		return nil // getent does not work here
	}
	for _, n := range all {
		if n.name == "" || n.name == "localhost" || len(parseAddresses([]string{n.name})) > 0 {
			continue
		}
		if _, ok := m.Run(ctx, "getent", "ahosts", n.name); !ok {
			found = append(found, problem.Problem{
				Part:     n.name,
				Headline: fmt.Sprintf("%s of %s does not resolve on this node", n.name, n.what),
				Fix:      "use its address instead of the name, or add it to /etc/hosts",
			})
		}
	}
	return found
}

// checkWatchdog finds a watchdog device that is missing or held by systemd.
func checkWatchdog(ctx context.Context, m *Machine) []problem.Problem {
	if m.Cluster == nil || !m.Cluster.Watchdog.Enabled() || m.Cluster.IsWitness(m.Node) {
		return nil
	}
	devices := m.glob("/sys/class/watchdog/*")
	if len(devices) == 0 && len(m.glob(m.Cluster.Watchdog.Device)) == 0 { // sysfs lacks old drivers and sockets
		return oneFinding(`run modprobe softdog to see why it fails to load (havend loads it if mode = "required"); then run haven node renew`,
			"this node has no watchdog device")
	}
	text, _ := m.Run(ctx, "systemctl", "show", "--property=RuntimeWatchdogUSec")
	_, timeout, ok := strings.Cut(strings.TrimSpace(text), "=")
	usedBySystemd := ok && timeout != "0" && timeout != "infinity"
	if usedBySystemd && len(devices) == 1 {
		return oneFinding(`mkdir -p /etc/systemd/system.conf.d; `+
			`printf '[Manager]\nRuntimeWatchdogSec=0\n' > /etc/systemd/system.conf.d/haven.conf; systemctl daemon-reexec; then haven node renew`,
			"systemd is using the only watchdog (RuntimeWatchdogSec=%s)", timeout)
	}
	return nil
}

// timeServices are the time services. The last one installed is the simplest to start.
var timeServices = []string{"chrony", "chronyd", "ntp", "ntpd", "ntpsec", "openntpd", "systemd-timesyncd"}

// checkClock finds an unsynchronised clock. It skips containers, which use their host's.
func checkClock(ctx context.Context, m *Machine) []problem.Problem {
	units := m.units(ctx, timeServices...)
	active := false
	known := m.exists("/run/systemd/system") && !m.exists("/run/systemd/container")
	for _, u := range units {
		active = active || u.active()
	}
	if !known {
		return nil
	}
	if active {
		if text, _ := m.Run(ctx, "timedatectl", "show", "--property=NTPSynchronized"); strings.TrimSpace(text) == "NTPSynchronized=no" {
			return oneFinding("check that the NTP servers are reachable (UDP port 123): chronyc sources, or timedatectl timesync-status",
				"the clock is not synchronized; failover does not depend on it")
		}
		return nil
	}
	fix := "install chrony"
	for _, s := range timeServices {
		if units[s].isLoaded {
			fix = "systemctl enable --now " + phrase.Shell(s)
		}
	}
	return oneFinding(fix, "no time synchronization service is running; failover does not depend on it")
}

var (
	denialLine = regexp.MustCompile(`(?:apparmor="DENIED"|avc: +denied).*`)
	auditField = regexp.MustCompile(`\b(comm|name|path)="([^"]*)"`)
)

// checkSELinuxDomain finds a daemon that is not in the domain of Haven's policy module. Otherwise the first
// denial might come during a failover.
func checkSELinuxDomain(ctx context.Context, m *Machine) []problem.Problem {
	if strings.TrimSpace(m.read("/sys/fs/selinux/enforce")) != "1" {
		return nil
	}
	label, running := m.Run(ctx, "ps", "-o", "label=", "-C", "havend")
	if !running || strings.Contains(label, ":haven_t:") {
		return nil
	}
	return oneFinding("install the module as described in /usr/share/doc/haven/reference/security.md",
		"SELinux is enforcing, but havend runs without its policy module")
}

// checkConfinement finds SELinux and AppArmor denials for the services of groups, and for Haven. havend runs
// unconfined, but haven inherits the domain of a confined caller, such as NRPE or DRBD's handler.
func checkConfinement(ctx context.Context, m *Machine) (found []problem.Problem) {
	names := map[string]string{"haven": "haven", "havend": "havend"} // by comm, which the kernel truncates
	for name, u := range m.units(ctx, m.services(false)...) {
		if len(u.execStart) > 0 {
			base := path.Base(u.execStart[0].path)
			names[base[:min(len(base), 15)]] = name
		}
	}
	kernel, _ := m.Run(ctx, "journalctl", "--dmesg", "--since=-24h", "--output=cat", "--no-pager", "--grep=DENIED|denied")
	audit, _ := m.Run(ctx, "ausearch", "--input-logs", "--message", "AVC", "--start", "yesterday")
	for _, line := range denialLine.FindAllString(kernel+"\n"+audit, -1) {
		words := map[string]string{}
		for _, q := range auditField.FindAllStringSubmatch(line, -1) {
			words[q[1]] = q[2]
		}
		who := "AppArmor"
		what := cmp.Or(words["path"], words["name"], "something")
		if strings.HasPrefix(line, "avc") {
			who = "SELinux"
		}
		if name := names[words["comm"]]; name != "" {
			delete(names, words["comm"]) // once is enough
			found = append(found, problem.Problem{
				Part:     name,
				Headline: fmt.Sprintf("%s has blocked %s in the last day", who, name),
				Cause:    "access to " + what + " was denied",
				Fix:      "allow the access as described in /usr/share/doc/haven/reference/security.md; do not turn " + who + " off",
			})
		}
	}
	return found
}
