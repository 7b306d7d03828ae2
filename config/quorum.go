package config

// TwoNode sets what one of two voters does when the other is lost. It is empty with three or more voters.
type TwoNode string

const (
	// Takeover continues alone after deadtime, as Heartbeat and keepalived do.
	Takeover TwoNode = "takeover"
	// TwoNodeFence continues alone after the other has been fenced.
	TwoNodeFence TwoNode = "fence"
)

// BootAlone sets what one of two voters does if it boots and never hears the other.
type BootAlone string

const (
	// BootWait waits for the peer: the stored state may be older than the peer's.
	BootWait BootAlone = "wait"
	// BootTakeover takes over after initdead, as Heartbeat does; requests that
	// only the peer has stored can be lost.
	BootTakeover BootAlone = "takeover"
	// BootFence fences the peer after initdead and continues; requests that only the peer has stored can
	// be lost.
	BootFence BootAlone = "fence"
)

// DefaultTwoNode returns the default two_node: none with three or more voters, where only a majority decides. Otherwise
// the default is fence if there are fence devices, and takeover if not.
func DefaultTwoNode(c *Cluster) TwoNode {
	switch {
	case len(c.Voters()) > 2:
		return ""
	case len(c.Fencing) > 0:
		return TwoNodeFence
	}
	return Takeover
}
