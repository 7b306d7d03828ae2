package main

import (
	"fmt"
	"maps"
	"slices"
)

// storage is what lies below the exported file system, on the nodes n1 and n2.
type storage struct {
	// These are parts of the set-up.
	packages  string // on all hosts
	topology  string // the lines for its disks, and for any further hosts
	config    string // indented lines of haven.toml
	prepare   string // steps before Haven starts
	create    string // steps after that: they make an ext4 file system, and enable the watchdog unless config does
	resources string // the beginning of the group's line; it mounts the file system on /srv/nfs

	// These are scripts. Each must succeed on both nodes.
	inSync string // either node could serve the newest data
	check  string // the file system is clean; the group is stopped

	shared bool    // both nodes write to one disk
	faults []fault // in addition to commonFaults
}

// storages are the values of -storage.
var storages = map[string]storage{
	"drbd":       withReplicationLink(drbdStorage),
	"plain":      plainStorage(),
	"shared":     sharedStorage(reserveDisk + " " + mountVolume),
	"unreserved": posingAsPhysical(sharedStorage(mountVolume)), // a pause must show a second writer, or the audit is blind
}

func findStorage(name string) (storage, error) {
	s, ok := storages[name]
	if !ok {
		return s, fmt.Errorf("-storage is %q, but must be one of %q", name, slices.Sorted(maps.Keys(storages)))
	}
	return s, nil
}
