package nfs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
)

// AddExport returns the line of the group that mounts directory, such that the line exports the directory to clients
// with options. clients and options are comma-separated lists, and options may be empty. Other clients keep their
// options, and the directory keeps its fsid.
func AddExport(c *config.Cluster, directory, clients, options string) (group, line string, err error) {
	word := config.ExportWord + "::" + directory + "::" + clients
	if options != "" {
		word += "::" + options
	}
	added, err := config.ParseExport(word)
	if err != nil {
		return "", "", err
	}
	if err := checkNetworks(added); err != nil {
		return "", "", err
	}
	g, err := groupOf(c, added.Directory)
	if err != nil {
		return "", "", err
	}
	present, isExported := shareOf(&g, added.Directory)
	if isExported && added.FSID() == "" && present.exports[0].FSID() != "" {
		added.Options = append(added.Options, "fsid="+present.exports[0].Option("fsid"))
	}
	isMissing := func(client string) bool {
		return !slices.ContainsFunc(present.exports, func(e config.Export) bool {
			return slices.Contains(e.Clients, client) && slices.Equal(e.Options, added.Options)
		})
	}
	if !slices.ContainsFunc(added.Clients, isMissing) {
		return g.Name, g.Text, nil
	}

	words := strings.Fields(g.Text)
	end := endOfExports(&g)
	earlier := withoutClients(words[:end], added.Directory, added.Clients)
	return g.Name, strings.Join(slices.Concat(earlier, []string{added.String()}, words[end:]), " "), nil
}

// RemoveExport returns the line of the group that mounts directory, without its export to clients, a comma-separated
// list. An empty list means all clients.
func RemoveExport(c *config.Cluster, directory, clients string) (group, line string, err error) {
	directory = filepath.Clean(directory)
	g, err := groupOf(c, directory)
	if err != nil {
		return "", "", err
	}
	removed := strings.FieldsFunc(clients, func(r rune) bool { return r == ',' })
	return g.Name, strings.Join(withoutClients(strings.Fields(g.Text), directory, removed), " "), nil
}

// groupOf returns the only group that mounts the file system of a clean directory.
func groupOf(c *config.Cluster, directory string) (config.Group, error) {
	groups := slices.DeleteFunc(slices.Clone(c.Groups), func(g config.Group) bool { return config.VolumeOf(directory, g.Resources) == "" })
	switch len(groups) {
	case 0:
		return config.Group{}, fmt.Errorf("%s is not on a file system that a group mounts: see haven configure show", directory)
	case 1:
		return groups[0], nil
	}
	return config.Group{}, fmt.Errorf("the groups %s and %s both mount a file system above %s: use haven configure edit",
		groups[0].Name, groups[1].Name, directory)
}

// endOfExports returns the position in a group's line for a further export: after the others, or else after the file systems.
func endOfExports(g *config.Group) (end int) {
	for i, word := range strings.Fields(g.Text) {
		if _, ok := exportIn(word); ok {
			end = i + 1
		}
	}
	if end > 0 {
		return end
	}
	for i, r := range g.Resources {
		if r.MountPoint() != "" {
			end = i + 2 // the line begins with the node
		}
	}
	return end
}

// exportIn returns the export that a word of a line is, if any.
func exportIn(word string) (config.Export, bool) {
	e, err := config.ParseExport(word)
	return e, err == nil && strings.HasPrefix(word, config.ExportWord+"::")
}

// withoutClients removes the given clients, or all clients if the list is empty, from the exports of a directory. Other
// words stay as written.
func withoutClients(words []string, directory string, clients []string) (kept []string) {
	isRemoved := func(client string) bool { return len(clients) == 0 || slices.Contains(clients, client) }
	for _, word := range words {
		e, ok := exportIn(word)
		if !ok || e.Directory != directory || !slices.ContainsFunc(e.Clients, isRemoved) {
			kept = append(kept, word)
			continue
		}
		e.Clients = slices.DeleteFunc(e.Clients, isRemoved)
		if len(e.Clients) > 0 {
			kept = append(kept, e.String())
		}
	}
	return kept
}
