package doctor

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
)

// firewallPrograms are the programs that list the rules of a firewall.
var firewallPrograms = []string{"nft", "firewall-cmd", "ufw"}

// storedFirewallRules matches the files in which firewalld and ufw keep their rules and settings.
var storedFirewallRules = []string{
	"/etc/firewalld/zones/*.xml", "/etc/firewalld/firewalld.conf", "/etc/ufw/user*.rules", "/etc/ufw/ufw.conf", "/etc/default/ufw",
}

// firewallCache keeps the answers of the firewallPrograms from one survey to the next, so that the programs run only
// after a change of the rules. The zero value is empty.
type firewallCache struct {
	fingerprint [sha256.Size]byte        // of the rules that the answers describe
	answers     map[string]programAnswer // by command line
}

// programAnswer is the result of Machine.Run.
type programAnswer struct {
	text string
	ok   bool
}

// renew returns a copy of the cache for the next survey, which is empty if the rules have changed in the kernel or on
// the disk. The kernel does not count the changes of legacy iptables, so those rules count as changed if isDue is set.
func (c firewallCache) renew(m *Machine, isDue bool) (next firewallCache, changed bool) {
	rules := m.system.firewallVersion()
	seesAllChanges := rules != "" && m.read("/proc/net/ip_tables_names") == ""
	for _, pattern := range storedFirewallRules {
		for _, file := range m.glob(pattern) {
			rules += m.read(file)
		}
	}
	next = firewallCache{fingerprint: sha256.Sum256([]byte(rules)), answers: map[string]programAnswer{}}
	changed = next.fingerprint != c.fingerprint || isDue && !seesAllChanges
	if !changed {
		maps.Copy(next.answers, c.answers)
	}
	return next, changed
}

// attach makes m take the answers of the firewallPrograms from the cache, and add new answers to the cache.
func (c firewallCache) attach(m *Machine) {
	run := m.Run
	m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
		if !slices.Contains(firewallPrograms, program) {
			return run(ctx, program, args...)
		}
		line := program + " " + strings.Join(args, " ")
		a, isKnown := c.answers[line]
		if !isKnown {
			a.text, a.ok = run(ctx, program, args...)
			c.answers[line] = a
		}
		return a.text, a.ok
	}
}
