package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/exports"
	"haven/problem"
)

// factExports has an exportTable in JSON.
const factExports = "exports"

// exportTable maps "DIRECTORY to CLIENT" to the export's normalized options.
type exportTable map[string]string

// exportFacts adds this node's exports for each of its groups that runs the distribution's NFS server.
func exportFacts(m *Machine, known map[string]string) {
	if m.Cluster == nil {
		return
	}
	for _, g := range m.Cluster.Groups {
		if !slices.Contains(g.Nodes, m.Node) || !slices.ContainsFunc(g.Resources, isDistributionNFS) {
			continue
		}
		hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
		if hasStorage && m.hasDanglingExports() {
			continue // they may be on the group's storage, and move with it
		}
		files, err := exports.Read(m.Root)
		if err != nil {
			continue
		}
		delete(files, exports.HavenFile)
		text, _ := json.Marshal(newExportTable(files)) // strings cannot fail
		known[groupFact(factExports, g.Name)] = string(text)
	}
}

const factNFSSettings = "nfs.conf"

// clientVisibleSetting matches the lines of nfsconf --dump that clients depend on.
var clientVisibleSetting = regexp.MustCompile(`(vers[\d.]+|lease-time|grace-time|scope|manage-gids) = \S+`)

// nfsSettingFacts adds this node's server settings for each of its groups with an NFS server.
func nfsSettingFacts(ctx context.Context, m *Machine, known map[string]string) {
	if m.Cluster == nil {
		return
	}
	isServer := func(r config.Resource) bool { return agents.IsNFSServer(r.Agent) }
	for _, g := range m.Cluster.Groups {
		if !slices.Contains(g.Nodes, m.Node) || !slices.ContainsFunc(g.Resources, isServer) {
			continue
		}
		if dump, ok := m.Run(ctx, "nfsconf", "--dump"); ok {
			known[groupFact(factNFSSettings, g.Name)] = "{" + strings.Join(clientVisibleSetting.FindAllString(dump, -1), ", ") + "}"
		}
	}
}

// isDistributionNFS reports whether a resource is an NFS server that takes its exports from /etc/exports.
func isDistributionNFS(r config.Resource) bool {
	return agents.IsNFSServer(r.Agent) && !strings.HasPrefix(r.Agent, agents.NativePrefix)
}

// hasDanglingExports reports whether an exports file, or their directory, is a link to something missing.
func (m *Machine) hasDanglingExports() bool {
	paths := append(m.glob("/etc/exports.d/*.exports"), "/etc/exports", "/etc/exports.d")
	return slices.ContainsFunc(paths, func(path string) bool {
		_, linkErr := os.Lstat(m.Root + path)
		_, targetErr := os.Stat(m.Root + path)
		return path != exports.HavenFile && linkErr == nil && targetErr != nil
	})
}

func newExportTable(files map[string][]exports.Entry) exportTable {
	table := exportTable{}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		for _, entry := range files[file] {
			export := entry.Path + " to " + normalizeClient(entry.Client)
			if _, duplicate := table[export]; !duplicate { // exportfs keeps the first
				table[export] = normalizeOptions(entry.Options)
			}
		}
	}
	return table
}

// normalizeClient writes host names in lower case, and netmasks as prefix lengths.
func normalizeClient(client string) string {
	if strings.HasPrefix(client, "@") {
		return client // netgroups are case-sensitive
	}
	address, mask, _ := strings.Cut(client, "/")
	if ones, bits := net.IPMask(net.ParseIP(mask).To4()).Size(); bits > 0 {
		return fmt.Sprintf("%s/%d", address, ones)
	}
	return strings.ToLower(client)
}

// exportDefaults maps each default option of exports(5) to the option that it cancels.
var exportDefaults = map[string]string{
	"ro": "rw", "sync": "async", "secure": "insecure", "wdelay": "no_wdelay", "hide": "nohide",
	"nocrossmnt": "crossmnt", "no_subtree_check": "subtree_check", "secure_locks": "insecure_locks",
	"root_squash": "no_root_squash", "no_all_squash": "all_squash", "acl": "no_acl", "no_pnfs": "pnfs",
	"anonuid=65534": "anonuid", "anongid=65534": "anongid", "sec=sys": "sec",
}

// normalizeOptions returns the effective options that are not defaults, sorted.
func normalizeOptions(options []string) string {
	written := strings.Join(options, ",")
	if strings.Count(written, "sec=") > 1 {
		return written // the order says which security flavor an option applies to
	}
	effective := map[string]string{}
	for _, option := range options {
		if cancelled, isDefault := exportDefaults[option]; isDefault {
			delete(effective, cancelled)
			continue
		}
		name, _, _ := strings.Cut(option, "=")
		effective[name] = option
	}
	if effective["rw"] == "" {
		effective["ro"] = "ro" // clearer in a message than its absence
	}
	return strings.Join(slices.Sorted(maps.Values(effective)), ",")
}

// nodeExports is the export table of one node.
type nodeExports struct {
	node  string
	table exportTable
}

// differences describes the exports in which two nodes differ.
func (a nodeExports) differences(b nodeExports) []string {
	const missing = "the NFS export of %s is on %s, but missing on %s"
	var found []string
	for export, options := range a.table {
		other, ok := b.table[export]
		if !ok {
			found = append(found, fmt.Sprintf(missing, export, a.node, b.node))
		} else if other != options {
			found = append(found, fmt.Sprintf("the NFS export of %s has (%s) on %s, but (%s) on %s",
				export, options, a.node, other, b.node))
		}
	}
	for export := range b.table {
		if _, ok := a.table[export]; !ok {
			found = append(found, fmt.Sprintf(missing, export, b.node, a.node))
		}
	}
	return found
}

// compareExports finds the exports in which two nodes differ.
func compareExports(own, other fact) problem.Problem {
	here := nodeExports{node: own.node}
	there := nodeExports{node: other.node}
	if json.Unmarshal([]byte(own.value), &here.table) != nil || json.Unmarshal([]byte(other.value), &there.table) != nil {
		return problem.Problem{}
	}
	causes := there.differences(here)
	if len(causes) == 0 {
		return problem.Problem{}
	}
	slices.Sort(causes)
	return problem.Problem{Headline: "the NFS exports differ between the nodes", Cause: strings.Join(causes, "\n")}
}
