package drbd

// Answer is the result of a fence-peer handler: its exit code (drbd.conf(5), fence-peer) and
// the reason.
type Answer struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// Exit codes of a fence-peer handler.
const (
	PeerOutdated = 4 // the peer has been outdated, and will not become Primary
	PeerDown     = 5 // the peer cannot be reached, and does not run
	PeerFenced   = 7 // the peer has been fenced
	PeerUnknown  = 1 // like any other code: state unknown; DRBD does not proceed

	// NotManaged tells Haven's helper that the resource no longer needs Haven's handler. It is also the exit code of a
	// program haven that is too old to know the helper's flag.
	NotManaged = 64
)
