package changeover

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
)

// maxGroupName is the length of a name that an operator still types willingly.
const maxGroupName = 24

// helpers are agents and units that support a service, so a group is not named after them. They are in lower case.
var helpers = []string{
	"anything", "audiblealarm", "clustermon", "cron", "crond", "delay", "drbd", "drbddisk", "drbdlinks", "drbdupper", "dummy",
	"filesystem", "ids", "iface-vlan", "ipsrcaddr", "killnfsd", "lvm", "lvm-activate", "mailto", "mon", "monit", "nfs-common", "nfslock",
	"nfsnotify", "portblock", "portmap", "raid1", "rbd", "route", "rpcbind", "sendarp", "serveraid", "symlink", "winpopup",
}

// GroupName returns a short name, of letters, digits, dots, dashes and underscores, for a group that has none. The name
// is "nfs" for an NFS server; otherwise that of the first service, such as "nginx"; otherwise that of a mount point;
// otherwise "vip-100" for the virtual IP 10.0.0.100.
func GroupName(resources []config.Resource) string {
	name := config.SanitizeName(subject(resources))
	return strings.TrimRight(name[:min(len(name), maxGroupName)], "-._")
}

// subject returns the word that best tells what a group is for.
func subject(resources []config.Resource) string {
	servesNFS := func(r config.Resource) bool { return agents.IsNFSServer(r.Agent) || agentWord(&r) == "exportfs" }
	if slices.ContainsFunc(resources, servesNFS) {
		return "nfs" // the other services accompany the NFS server, such as dhcpd for diskless clients
	}
	for _, describe := range []func(*config.Resource) string{serviceWord, mountWord, addressWord, agentWord} {
		for i := range resources {
			if word := describe(&resources[i]); word != "" {
				return strings.ToLower(word)
			}
		}
	}
	return "group"
}

func agentWord(r *config.Resource) string {
	word := r.Agent[strings.LastIndexByte(r.Agent, ':')+1:]
	if word == "exec" && len(r.Args) > 0 {
		word = path.Base(r.Args[0])
	}
	return strings.TrimSuffix(strings.TrimSuffix(word, ".service"), ".sh")
}

func serviceWord(r *config.Resource) string {
	word := strings.ToLower(agentWord(r))
	_, isAddress := r.ServiceAddress()
	if isAddress || r.MountPoint() != "" || slices.Contains(helpers, word) {
		return ""
	}
	return word
}

func mountWord(r *config.Resource) string {
	if r.MountPoint() == "" {
		return ""
	}
	return path.Base(r.MountPoint())
}

func addressWord(r *config.Resource) string {
	address, ok := r.ServiceAddress()
	if !ok {
		return ""
	}
	b := address.As16()
	if address.Is4() {
		return fmt.Sprintf("vip-%d", b[15])
	}
	return fmt.Sprintf("vip-%x", int(b[14])<<8|int(b[15]))
}
