package servicefiles

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/internal/phrase"
)

// The machine's own tables differ between healthy nodes, so they are not compared as files. But a service depends on a
// few of their records, and a sandbox without a network and without data does not reveal that such a record is missing.

// The tables that have records.
const (
	hostsFile  = "/etc/hosts"
	passwdFile = "/etc/passwd"
	groupFile  = "/etc/group"
)

// lookupTimeout limits all name lookups of one scan.
const lookupTimeout = 500 * time.Millisecond

// Record is a host name, a user's ID or a user's membership of a group, on which a service depends.
type Record struct {
	Table string `json:"table"`
	Name  string `json:"name"`            // of the host or the user
	Value string `json:"value,omitempty"` // the user's ID, or the name of the group
}

// String returns the name that the record has in a Manifest, and by which an administrator can exclude the record.
func (r Record) String() string {
	switch r.Table {
	case passwdFile:
		return fmt.Sprintf("%s (user %s with the ID %s)", r.Table, r.Name, r.Value)
	case groupFile:
		return fmt.Sprintf("%s (user %s in the group %s)", r.Table, r.Name, r.Value)
	}
	return fmt.Sprintf("%s (host %s)", r.Table, r.Name)
}

// step tells an operator how to give a node the record.
func (r Record) step(thisNode, otherNode string) string {
	switch r.Table {
	case passwdFile:
		return fmt.Sprintf("the group's storage knows users by their IDs, so give %s the ID %s on %s with usermod -u, and chown the user's files there",
			r.Name, r.Value, thisNode)
	case groupFile:
		return fmt.Sprintf("on %s, run: usermod -aG %s %s", thisNode, phrase.Shell(r.Value), phrase.Shell(r.Name))
	}
	return fmt.Sprintf("copy the line for %s in %s from %s to %s", r.Name, r.Table, otherNode, thisNode)
}

// isMissing reports whether this node is known to lack the record. A host name may also come from DNS. A user that is not
// in /etc/passwd may come from a directory service, and is left to the rehearsal.
func (r Record) isMissing(ctx context.Context) bool {
	if r.Table == hostsFile {
		_, err := net.DefaultResolver.LookupHost(ctx, r.Name)
		var failure *net.DNSError
		return errors.As(err, &failure) && !failure.IsTimeout
	}
	account, err := user.Lookup(r.Name)
	if err != nil {
		return false
	}
	if r.Table == passwdFile {
		return account.Uid != r.Value
	}
	return !slices.ContainsFunc(groupsOf(account), func(g *user.Group) bool { return g.Name == r.Value })
}

func groupsOf(account *user.User) (groups []*user.Group) {
	ids, _ := account.GroupIds() // none if /etc/group cannot be read
	for _, id := range ids {
		if g, err := user.LookupGroupId(id); err == nil {
			groups = append(groups, g)
		}
	}
	return groups
}

// visitRecords adds the selected records that this node has.
func (w *scan) visitRecords() {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	for _, r := range w.set.used.Records {
		if !r.isMissing(ctx) {
			w.found[r.String()] = Entry{Kind: File, Rule: MustExist, Record: r}
		}
	}
}

// otherHosts returns the names that /etc/hosts gives to machines other than the group's nodes; see hosts(5).
func (x *selector) otherHosts() map[string]bool {
	names := map[string]bool{}
	resolved, _, info := x.resolve(hostsFile)
	if info == nil {
		return names
	}
	for line := range strings.Lines(string(comment.ReplaceAll(x.text(resolved, info), nil))) {
		fields := strings.Fields(line)
		if len(fields) < 2 || x.set.namesNode([]byte(line)) {
			continue
		}
		if address, err := netip.ParseAddr(fields[0]); err == nil && address.IsGlobalUnicast() {
			for _, name := range fields[1:] {
				names[name] = true
			}
		}
	}
	return names
}

var (
	hostWord = regexp.MustCompile(`[\w.-]+`)
	unitUser = regexp.MustCompile(`(?m)^[ \t]*User=(\S*)`)
)

// addHostsIn selects the host names in a service's configuration that this node knows from /etc/hosts.
func (x *selector) addHostsIn(text []byte) {
	if len(x.hosts) == 0 {
		return
	}
	for _, word := range hostWord.FindAll(comment.ReplaceAll(text, nil), -1) {
		if x.hosts[string(word)] {
			x.addRecord(Record{Table: hostsFile, Name: string(word)})
		}
	}
}

// addAccount selects the ID of a service's user if the service has storage, and those of the user's groups that grant
// access to a file in use.
func (x *selector) addAccount(s Service) {
	account, err := user.Lookup(x.users[s.Unit])
	if err != nil {
		return
	}
	if s.HasStorage {
		x.addRecord(Record{Table: passwdFile, Name: account.Username, Value: account.Uid})
	}
	for _, g := range groupsOf(account) {
		if g.Gid != account.Gid && x.grantingGroups[g.Gid] {
			x.addRecord(Record{Table: groupFile, Name: account.Username, Value: g.Name})
		}
	}
}

func (x *selector) addRecord(r Record) {
	if !slices.Contains(x.records, r) && !matches(x.set.Local, r.String()) {
		x.records = append(x.records, r)
	}
}
