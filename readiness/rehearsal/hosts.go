package rehearsal

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// Many programs look up their host's name. If one node has its name in the hosts file and the other asks a name server,
// only one of the two sandboxes would reach for the network. So the sandbox's hosts file gets the name.

const (
	hostsFile     = "/etc/hosts"
	lookupTimeout = 2 * time.Second
)

// missingHostsLines returns the lines that let a sandbox resolve the node's host name, or "".
func missingHostsLines(ctx context.Context) string {
	name, err := os.Hostname()
	hosts, _ := os.ReadFile(hostsFile) // a missing file lists no name
	if err != nil || listsHost(string(hosts), name) {
		return ""
	}
	return hostsLinesFor(ctx, name)
}

// hostsLinesFor returns a line for each address of a name. A name that cannot be resolved gets a loopback address,
// because a failing lookup takes much longer in a sandbox than on the node.
func hostsLinesFor(ctx context.Context, name string) (lines string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupHost(ctx, name)
	if err != nil {
		addresses = []string{"127.0.1.1"}
	}
	for _, address := range addresses {
		lines += address + " " + name + "\n"
	}
	return lines
}

// listsHost reports whether a text in the format of hosts(5) has a name.
func listsHost(hosts, name string) bool {
	for line := range strings.Lines(strings.ToLower(hosts)) {
		entry, _, _ := strings.Cut(line, "#")
		if slices.Contains(strings.Fields(entry), strings.ToLower(name)) {
			return true
		}
	}
	return false
}

// addHostsLines extends the hosts file inside the sandbox. If the file is read-only, the rehearsal goes on without the
// additional lines.
func addHostsLines(lines string) {
	if lines == "" {
		return
	}
	hosts, _ := os.ReadFile(hostsFile)
	_ = os.WriteFile(hostsFile, []byte(string(hosts)+"\n"+lines), 0o644)
}
