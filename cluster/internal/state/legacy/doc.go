// Package legacy is the cluster state of Haven 0.3.0, with the rules by which that version applied its log. Package state
// uses it to read the log that a cluster has at its upgrade; see upgrade.go there.
//
// The code is a copy of package state in version 0.3.0, without the parts that applying an entry does not need. Do not
// fix or improve it: an entry must have exactly the effect that it had when it was committed. Delete the package when the
// upgrade from 0.3.0 is no longer supported.
package legacy
