package nfs

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// share is all exports of one directory.
type share struct {
	exports []config.Export
	fsid    string // the one in force
	device  string // of its file system
}

// shareOf returns how a group exports a directory. ok is false if it does not.
func shareOf(g *config.Group, directory string) (s share, ok bool) {
	volume := config.VolumeOf(directory, g.Resources)
	for _, r := range g.Resources {
		if r.MountPoint() == volume {
			s.device, _ = r.Param("device")
			if len(r.Args) > 0 {
				s.device = r.Args[0]
			}
		}
		for _, e := range r.Exports() {
			if e.Directory == directory {
				s.exports = append(s.exports, e)
				s.fsid = cmp.Or(e.FSID(), fsid(directory))
			}
		}
	}
	return s, s.exports != nil
}

// Withdrawn is the config.AgentWithdrawals of the server. It returns nothing for other resources.
func Withdrawn(r *config.Resource, g *config.Group, next *config.Cluster) (lost []string) {
	if len(r.Items) == 0 {
		return nil
	}
	successor := successorOf(g, next)
	for _, directory := range Directories(g) {
		before, _ := shareOf(g, directory)
		after, remains := shareOf(&successor, directory)
		handles := "the file handles of the export " + directory + ", whose clients must remount: "
		switch {
		case !remains:
			lost = append(lost, "the export "+directory)
			continue
		case before.fsid != after.fsid:
			lost = append(lost, handles+fmt.Sprintf("its fsid changes from %s to %s", before.fsid, after.fsid))
		case before.device != after.device:
			lost = append(lost, handles+fmt.Sprintf("its device changes from %s to %s", before.device, after.device))
		}
		lost = append(lost, lostAccess(directory, before, after)...)
	}
	if root := rootOf(&successor); root != "" && rootOf(g) == "" {
		lost = append(lost, "the paths of all exports in NFS 4: with fsid=0, clients see only "+root+", as /")
	}
	return lost
}

// successorOf returns the group of next that has an export of g, preferably the one with the same name. If no group has
// such an export, it returns the group of that name, which is the zero Group if the group has been deleted.
func successorOf(g *config.Group, next *config.Cluster) config.Group {
	wasExported := func(directory string) bool { return slices.Contains(Directories(g), directory) }
	same, _ := next.Group(g.Name)
	if slices.ContainsFunc(Directories(&same), wasExported) {
		return same
	}
	for _, other := range next.Groups {
		if slices.ContainsFunc(Directories(&other), wasExported) {
			return other
		}
	}
	return same
}

// Directories returns the directories that a group exports, sorted.
func Directories(g *config.Group) (all []string) {
	for _, r := range g.Resources {
		for _, e := range r.Exports() {
			all = append(all, e.Directory)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// rootOf returns the directory that a group exports as the root of NFS 4, or "".
func rootOf(g *config.Group) string {
	for _, directory := range Directories(g) {
		if s, _ := shareOf(g, directory); s.fsid == "0" {
			return directory
		}
	}
	return ""
}

// lostAccess compares what each client may do. The new clients count too: an entry for one host overrides that of its network.
func lostAccess(directory string, before, after share) (lost []string) {
	var clients []string
	for _, e := range slices.Concat(before.exports, after.exports) {
		clients = append(clients, e.Clients...)
	}
	slices.Sort(clients)
	for _, client := range slices.Compact(clients) {
		was, had := before.exportFor(client)
		now, has := after.exportFor(client)
		rights := lostRights(was, now)
		switch {
		case had && !has:
			lost = append(lost, fmt.Sprintf("the export %s from the client %s", directory, client))
		case had && len(rights) > 0:
			lost = append(lost, fmt.Sprintf("%s to the export %s from the client %s", phrase.And(rights), directory, client))
		}
	}
	return lost
}

// lostRights returns what a client may do under was, but not under now.
func lostRights(was, now config.Export) []string {
	lost := slices.DeleteFunc(rightsOf(was), func(right string) bool { return slices.Contains(rightsOf(now), right) })
	for _, option := range []string{"anonuid", "anongid"} {
		before := anonymousID(was, option)
		after := anonymousID(now, option)
		// A client that becomes root loses no file, and rightsOf covers the loss of root access.
		if before != after && before != 0 && after != 0 {
			lost = append(lost, fmt.Sprintf("access as %s=%d", option, before))
		}
	}
	return lost
}

// exportFor returns the export that applies to a client, by the precedence of exports(5): the client's own address or
// name, the first network that contains the client, the network of all addresses (see effectiveExports), and last *.
// Names are not resolved.
func (s share) exportFor(client string) (config.Export, bool) {
	own, isNumeric := networkOf(client)
	for _, matches := range []func(entry string) bool{
		func(entry string) bool { return entry == client && !strings.Contains(entry, "/") },
		func(entry string) bool {
			network, _ := networkOf(entry)
			return isNumeric && network.Bits() > 0 && network.Bits() <= own.Bits() && network.Contains(own.Addr())
		},
		func(entry string) bool {
			network, _ := networkOf(entry)
			return halves[network] != nil && network.Contains(own.Addr())
		},
		func(entry string) bool { return entry == "*" },
	} {
		for _, e := range s.exports {
			if slices.ContainsFunc(e.Clients, matches) {
				return e, true
			}
		}
	}
	return config.Export{}, false
}

// networkOf returns the addresses of a client that is an address or a network.
func networkOf(client string) (netip.Prefix, bool) {
	if address, err := netip.ParseAddr(client); err == nil {
		return netip.PrefixFrom(address, address.BitLen()), true
	}
	network, err := netip.ParsePrefix(client)
	return network, err == nil
}

// rightsOf returns what the options allow a client.
func rightsOf(e config.Export) (all []string) {
	keepsUsers := !isSet(e, "all_squash", "no_all_squash")
	keepsRoot := keepsUsers && isSet(e, "no_root_squash", "root_squash")
	for _, right := range []struct {
		name    string
		granted bool
	}{
		{"write access (rw)", !isSet(e, "ro", "rw")},
		{"root access (no_root_squash)", keepsRoot},
		{"access by user ID (no_all_squash)", keepsUsers},
		{"access from unprivileged ports (insecure)", isSet(e, "insecure", "secure")},
		{"access across mounts (crossmnt)", isSet(e, "crossmnt", "nocrossmnt")},
	} {
		if right.granted {
			all = append(all, right.name)
		}
	}
	for flavor := range strings.SplitSeq(cmp.Or(e.Option("sec"), "sys"), ":") {
		all = append(all, "access with sec="+flavor)
	}
	return all
}

// isSet reports whether the options have a flag, and not its opposite after that.
func isSet(e config.Export, flag, opposite string) bool {
	for _, option := range slices.Backward(e.Options) {
		if option == flag || option == opposite {
			return option == flag
		}
	}
	return false
}
