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
)
