// Package configtest builds configurations for the tests of config and its subpackages.
package configtest

import (
	"regexp"

	"haven/config"
)

// CompleteFile adds a cluster name, nodes and groups to a fragment that lacks them.
func CompleteFile(piece string) string {
	if !regexp.MustCompile(`(?m)^cluster\b`).MatchString(piece) {
		piece = "cluster = \"office\"\n" + piece
	}
	if !regexp.MustCompile(`(?m)^(\[nodes|nodes\b)`).MatchString(piece) {
		piece += "[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n"
	}
	if !regexp.MustCompile(`(?m)^(\[+groups|groups\b)`).MatchString(piece) {
		piece += "[groups]\nlast = \"n1 10.0.0.200\"\n"
	}
	return piece
}

// SetTraits marks resources as storage or addresses, in place of agents.Complete.
func SetTraits(c *config.Cluster) {
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			r := &c.Groups[i].Resources[j]
			r.Exclusive = r.Agent == "drbddisk" || r.Agent == "Filesystem"
			_, r.Address = r.ServiceAddress()
			if r.Agent == "primary" {
				r.Replicated, r.Replication = true, config.Synchronous
				if mode := r.Params["replication"]; mode != "" {
					r.Replication = config.Replication(mode)
				}
			}
		}
	}
}
