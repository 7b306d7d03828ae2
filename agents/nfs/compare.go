package nfs

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/exports"
	"haven/problem"
)

// clientVisibleSetting matches the lines of nfsconf --dump that clients depend on.
var clientVisibleSetting = regexp.MustCompile(`(vers[\d.]+|lease-time|grace-time|scope|manage-gids) = \S+`)

// LocalSettings returns what nfs.conf says for a group with any NFS server, and the exports of the distribution's.
func (a *Agent) LocalSettings(ctx context.Context, g *config.Group, run agents.RunFunc) (all []agents.Settings) {
	i := slices.IndexFunc(g.Resources, func(r config.Resource) bool { return agents.IsNFSServer(r.Agent) })
	if i < 0 {
		return nil
	}
	if dump, ok := run(ctx, "nfsconf", "--dump"); ok {
		values := strings.Join(clientVisibleSetting.FindAllString(dump, -1), ", ")
		all = append(all, agents.Settings{
			Name:   "NFS server settings",
			Values: map[string]string{"nfs.conf": values},
			Level:  problem.Warn,
			Impact: "after a failover, clients may lose their locks or find their NFS version disabled",
			Fix:    "use the same /etc/nfs.conf and /etc/nfs.conf.d on both",
		})
	}

	hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
	mayMoveWithStorage := hasStorage && a.hasDanglingExports()
	if g.Resources[i].Agent == Name || mayMoveWithStorage {
		return all
	}
	files, err := exports.Read(a.root)
	if err != nil {
		return all
	}
	delete(files, exports.HavenFile)
	return append(all, agents.Settings{
		Name:   "NFS exports",
		Values: effectiveExports(files),
		Level:  problem.Crit,
		Impact: "after a failover NFS clients get stale file handles, or are denied access",
		Fix:    "make /etc/exports and /etc/exports.d the same on both, then run exportfs -r where the group runs",
	})
}

// hasDanglingExports reports whether an exports file, or their directory, is a link to something missing.
func (a *Agent) hasDanglingExports() bool {
	paths, _ := filepath.Glob(a.path("/etc/exports.d/*.exports")) // the pattern is valid
	paths = append(paths, a.path("/etc/exports"), a.path("/etc/exports.d"))
	return slices.ContainsFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return path != a.path(exports.HavenFile) && exists(path) && err != nil
	})
}

// effectiveExports returns the normalized options of each export, by its description.
func effectiveExports(files map[string][]exports.Entry) map[string]string {
	table := map[string]string{}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		for _, entry := range files[file] {
			name := fmt.Sprintf("the NFS export of %s to %s", entry.Path, normalizeClient(entry.Client))
			if _, duplicate := table[name]; !duplicate { // exportfs keeps the first
				table[name] = normalizeOptions(entry.Options)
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
