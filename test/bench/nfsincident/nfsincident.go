// Package nfsincident names the incidents of an NFS server's storage. The program in test/bench/incidents chooses and
// publishes them, and runs the one in test/chaos/nfs to play them in the kernel lab.
package nfsincident

import "time"

// The incidents. docs/internals/incidents.md describes them.
const (
	HungStandby = "nfs-hung-standby"
	HungOwner   = "nfs-hung-owner"
	LostPath    = "nfs-lost-path"
)

// The setups.
const (
	Single    = "single"
	Pacemaker = "pacemaker"
	Haven     = "haven"
)

// Window is the longest time for which a client measures. It includes the 120 s after which an iSCSI initiator gives up.
const Window = 180 * time.Second

// Key names a cell of the table, for the flag -only of test/chaos/nfs.
func Key(setup, incident string) string { return setup + "/" + incident }

// Result is what the client of one setup has seen in one incident. It is passed on as a line of JSON.
type Result struct {
	Setup         string
	Incident      string
	Lost          time.Duration // the time without service
	SawErrors     bool          // a system call has failed
	NeedsOperator bool          // the service was not back at the end of the window
	Deadtime      string        // Haven's; empty: the default
}
