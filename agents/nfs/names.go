package nfs

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
)

// exportfs and rpc.mountd look up the host names in the exports one by one, without a time limit, and serve nobody
// meanwhile. So these programs get only the names that have just resolved. Any other name is replaced by its last known
// addresses, because a client that is refused after a failover gets errors and loses its locks.

const (
	// startLookupLimit is what a hanging name server adds to a start.
	startLookupLimit = 2 * time.Second
	// surveyLookupLimit lets the resolver try a second name server.
	surveyLookupLimit = 7 * time.Second
)

// host is what a client's name resolves to. A netgroup resolves to an empty host.
type host struct {
	Canonical string   `json:"canonical"`
	Addresses []string `json:"addresses"`
}

// hosts has the last successful lookup of each name.
type hosts map[string]host

// needsLookup reports whether a client is a netgroup or the name of one host. Wildcards are matched when a client calls.
func needsLookup(client string) bool {
	_, err := netip.ParseAddr(client)
	isHostName := err != nil && !strings.ContainsAny(client, "*?/")
	return isHostName || isNetgroup(client)
}

func isNetgroup(client string) bool { return strings.HasPrefix(client, "@") }

// lookUp resolves a client as exportfs does, through nsswitch.conf(5).
func lookUp(ctx context.Context, runner process.Runner, client string, limit time.Duration) (h host, ok bool) {
	database := "ahosts"
	if isNetgroup(client) {
		database = "netgroup"
	}
	// If ctx set the limit, the runner would kill all programs of the operation.
	args := []string{fmt.Sprint(limit.Seconds()), "getent", database, strings.TrimPrefix(client, "@")}
	out, err := runner.Run(ctx, process.Command{Path: "timeout", Args: args, SeparateStdout: true})
	if err != nil || out.Exit != 0 {
		return host{}, false
	}
	for line := range strings.Lines(out.Stdout) {
		fields := strings.Fields(line) // ADDRESS STREAM [CANONICAL]
		if isNetgroup(client) || len(fields) < 2 || fields[1] != "STREAM" {
			continue
		}
		h.Addresses = append(h.Addresses, fields[0])
		if len(fields) > 2 {
			h.Canonical = fields[2]
		}
	}
	return h, true
}

// resolve looks up the names in the exports, all at once, and returns those that have failed.
func (known hosts) resolve(ctx context.Context, runner process.Runner, list []config.Export, limit time.Duration) (failed []string) {
	var clients []string
	for _, e := range list {
		clients = append(clients, e.Clients...)
	}
	slices.Sort(clients)

	var lookups sync.WaitGroup
	var mu sync.Mutex
	for _, client := range slices.Compact(clients) {
		if !needsLookup(client) {
			continue
		}
		lookups.Go(func() {
			h, ok := lookUp(ctx, runner, client, limit)
			mu.Lock()
			defer mu.Unlock()
			if ok {
				known[client] = h
			} else {
				failed = append(failed, client)
			}
		})
	}
	lookups.Wait()
	slices.Sort(failed)
	return failed
}

// replace returns the exports with the last known addresses in place of the failed host names. An address that
// a directory has already is left out, because exportfs refuses duplicates.
func (known hosts) replace(list []config.Export, failed []string) []config.Export {
	isReplaced := func(client string) bool { return slices.Contains(failed, client) && !isNetgroup(client) }
	result := slices.Clone(list)
	for i, e := range list {
		result[i].Clients = slices.DeleteFunc(slices.Clone(e.Clients), isReplaced)
	}
	for i, e := range list {
		for _, client := range e.Clients {
			for _, address := range known[client].Addresses {
				isListed := func(other config.Export) bool {
					return other.Directory == e.Directory && known.includes(other.Clients, address)
				}
				if isReplaced(client) && !slices.ContainsFunc(result, isListed) {
					result[i].Clients = append(result[i].Clients, address)
				}
			}
		}
	}
	return result
}

// includes reports whether one of the clients is the same as client to exportfs, which lists a host under its canonical
// name, or under the name of an earlier client with which the host shares an address.
func (known hosts) includes(clients []string, client string) bool {
	own := known.spellings(client)
	return slices.ContainsFunc(clients, func(other string) bool {
		return slices.ContainsFunc(known.spellings(other), func(s string) bool { return slices.Contains(own, s) })
	})
}

// spellings returns a client's names and addresses in a form that can be compared.
func (known hosts) spellings(client string) []string {
	if address, err := netip.ParseAddr(client); err == nil {
		return []string{address.String()}
	}
	all := []string{strings.ToLower(client)}
	for name, h := range known {
		if strings.EqualFold(client, name) || strings.EqualFold(client, h.Canonical) {
			all = append(all, h.Addresses...)
		}
	}
	return all
}

// unresolvedError tells what the failed lookups mean for the clients. It returns nil if no lookup has failed.
func (known hosts) unresolvedError(failed []string) error {
	if len(failed) == 0 {
		return nil
	}
	effect := "their last known addresses are used"
	if slices.ContainsFunc(failed, func(client string) bool { return len(known[client].Addresses) == 0 }) {
		effect = "these clients are refused"
	}
	return diag.Errorf("the names of NFS clients do not resolve, so %s: %s", diag.Own(effect), phrase.And(failed))
}

const hostsFile = "hosts.json" // in the run directory

func loadHosts(dir string) hosts {
	known, _ := nodefile.Volatile(filepath.Join(dir, hostsFile)).ReadJSON[hosts]() // the saved hosts are only a fallback
	if known == nil {
		return hosts{}
	}
	return known
}

// save remembers the hosts until the next boot, if it can. The saved hosts are only a fallback.
func (known hosts) save(dir string) {
	if len(known) > 0 {
		_ = nodefile.Volatile(filepath.Join(dir, hostsFile)).WriteJSON(known)
	}
}
