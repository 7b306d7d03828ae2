package doctor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
)

// comparison is a fact that must be equal on all nodes, or must differ.
type comparison struct {
	check      string
	fact       string // prefix of the fact's name
	mustDiffer bool   // true: equal values are the fault; false: different ones
	level      problem.Level
	symptom    string
	fix        string
}

// relation says what is wrong with the fact on two nodes.
func (c comparison) relation() string {
	if c.mustDiffer {
		return "is the same on"
	}
	return "differs between"
}

// The prefixes and remedies of facts that a Surveyor collects too.
const (
	factUser  = "user "
	fixUsers  = "use the same IDs on both: usermod -u, groupmod -g, then chown the files with the old IDs"
	factImage = "image of "
	fixImages = "pull or load the same image on every node"

	fixNFSSettings = "use the same /etc/nfs.conf and /etc/nfs.conf.d on both"
)

// The prefixes of the facts that FactsWithFiles adds.
const (
	factFile   = "file "
	factScript = "script "
)

var comparisons = []comparison{
	{"files", factFile, false, problem.Crit, "the nodes would not form one cluster, and each would start the groups",
		"copy the correct file to the other nodes"},
	{"scripts", factScript, false, problem.Warn, "none if that is intended: each node runs its own copy, as it does now",
		"if it is not intended, copy the correct script to the other nodes"},
	{"users", factUser, false, problem.Crit, "after a failover, a service may be unable to read its own files",
		fixUsers},
	{"packages", "package ", false, problem.Warn,
		"after a failover, a service may be incompatible with its data or configuration",
		"install the same version on both: upgrade the node without the group first"},
	{"images", factImage, false, problem.Warn, "a failover waits for a registry, or fails",
		fixImages},
	{"exports", factNFSSettings, false, problem.Warn, "after a failover, clients may lose their locks or find their NFS version disabled",
		fixNFSSettings},
	{"reboots", "automatic reboot", true, problem.Warn, "all nodes reboot at the same time",
		"stagger the reboot times: set Unattended-Upgrade::Automatic-Reboot-Time in /etc/apt/apt.conf.d"},
}

// collectFacts collects the values to compare with other nodes.
func collectFacts(ctx context.Context, m *Machine) map[string]string {
	known := map[string]string{}
	bootFacts(m, known)
	exportFacts(m, known)
	addPortFacts(ctx, m, known)
	nfsSettingFacts(ctx, m, known)
	imageFacts(ctx, m, known)
	if at := m.automaticRebootTime(); at != "" {
		known["automatic reboot"] = at
	}
	units := m.units(ctx, m.services(false)...)
	stored := m.services(true)
	for name, u := range units {
		if ids := m.userIDs(u["User"]); ids != "" && slices.Contains(stored, name) {
			known[factUser+u["User"]] = ids
		}
		if name, version := m.packageOf(ctx, u["FragmentPath"]); version != "" {
			known["package "+name] = version
		}
	}
	return known
}

// FactsWithFiles returns the values to compare before the first start, when no cluster yet ensures that the nodes agree.
// They include checksums of the scripts, and of the files at these paths.
func FactsWithFiles(ctx context.Context, m *Machine, paths ...string) map[string]string {
	checksum := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:8] }
	known := collectFacts(ctx, m)
	for _, path := range paths {
		known[factFile+path] = "missing"
		if m.exists(path) {
			known[factFile+path] = checksum(m.read(path))
		}
	}
	for _, c := range m.commands() {
		for _, s := range m.scriptsOf(c.argv) {
			known[factScript+s.path] = checksum(s.text)
		}
	}
	return known
}

// userIDs returns UID:GID of a local user, or "".
func (m *Machine) userIDs(user string) string {
	if user == "" {
		return ""
	}
	for line := range strings.Lines(m.read("/etc/passwd")) {
		if f := strings.Split(line, ":"); len(f) > 3 && f[0] == user {
			return f[2] + ":" + f[3]
		}
	}
	return ""
}

// services returns the units that may be resources of groups, or only of groups with storage.
func (m *Machine) services(withStorage bool) (names []string) {
	if m.Cluster == nil {
		return nil
	}
	for _, g := range m.Cluster.Groups {
		hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
		if withStorage && !hasStorage {
			continue
		}
		for _, r := range g.Resources {
			name := unitOf(r.Agent)
			if !r.Address && !strings.ContainsAny(name, ":/ ") && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// packageOf returns the package that a unit's file belongs to.
func (m *Machine) packageOf(ctx context.Context, unit string) (name, version string) {
	if unit == "" {
		return "", ""
	}
	// dpkg may list the file under /lib or /usr/lib.
	pattern := "*" + unit[max(strings.Index(unit, "/systemd/system/"), 0):]
	if text, ok := m.Run(ctx, "dpkg-query", "--search", pattern); ok {
		name, _, _ = strings.Cut(text, ":")
		version, _ = m.Run(ctx, "dpkg-query", "--show", "--showformat=${Version}", name)
	} else if text, ok := m.Run(ctx, "rpm", "--query", "--file", "--queryformat=%{NAME} %{EVR}", unit); ok {
		name, version, _ = strings.Cut(text, " ")
	}
	return name, strings.TrimSpace(version)
}

var rebootSetting = regexp.MustCompile(`(?m)^\s*Unattended-Upgrade::Automatic-Reboot(-Time)?\s+"([^"]*)"`)

// automaticRebootTime returns when unattended-upgrades reboots this machine, or "" if it does not.
func (m *Machine) automaticRebootTime() string {
	on, at := false, "right after upgrades"
	for _, path := range m.glob("/etc/apt/apt.conf.d/*") {
		for _, found := range rebootSetting.FindAllStringSubmatch(m.read(path), -1) {
			switch {
			case found[1] == "":
				on = found[2] == "true"
			case found[2] != "now":
				at = "at " + found[2]
			}
		}
	}
	if !on {
		return ""
	}
	return at
}

// maxClockSkew is the tolerated clock difference between nodes. It allows for the answer's latency.
const maxClockSkew = 2 * time.Second

// Compare adds the findings that result from comparing the nodes. received[i] is when all[i] arrived,
// in Unix milliseconds.
func Compare(all []control.Diagnosis, received []int64) {
	checkSwitchSTP(all)
	compareExports(all)
	comparePorts(all)
	first := map[string]control.Diagnosis{} // the first node with each fact
	for i, e := range all {
		skew := time.Duration(received[i]-e.Timestamp) * time.Millisecond
		if e.Unknown == "" && skew.Abs() > maxClockSkew {
			all[0].Findings = append(all[0].Findings, control.Finding{
				Check:    "clocks",
				Level:    problem.Warn,
				Headline: fmt.Sprintf("the clocks of %s and %s are %s apart", all[0].Node, e.Node, phrase.Duration(skew.Abs())),
				Symptom:  "log timestamps cannot be compared, and certificate checks may fail",
				Fix:      "run timedatectl on both nodes and correct the wrong clock; failover does not depend on it",
			})
		}
		for _, fact := range slices.Sorted(maps.Keys(e.Facts)) {
			other, known := first[fact]
			if !known {
				first[fact] = e
				continue
			}
			here := other.Facts[fact]
			there := e.Facts[fact]
			for _, c := range comparisons {
				if strings.HasPrefix(fact, c.fact) && (here == there) == c.mustDiffer {
					all[0].Findings = append(all[0].Findings, control.Finding{
						Check:    c.check,
						Level:    c.level,
						Headline: fmt.Sprintf("%s %s %s and %s", fact, c.relation(), other.Node, e.Node),
						Cause:    fmt.Sprintf("%s is %s on %s, and %s on %s", fact, here, other.Node, there, e.Node),
						Symptom:  c.symptom,
						Fix:      c.fix,
					})
				}
			}
		}
	}
}
