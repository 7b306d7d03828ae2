// Package fencepeer has the handlers that DRBD calls, fence-peer and after-resync-target
// (drbd.conf(5), handlers). They answer from the cluster's view, through the daemon's API.
//
// The other half of DRBD's support, which promotes and demotes, is the agent in agents/drbd.
package fencepeer

import (
	"fmt"
	"os"
	"strings"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/control"
)

// Handler answers DRBD's calls on this node.
type Handler struct {
	Client *control.Client // of this node's daemon
	Kernel *drbd.Kernel
	Log    func(text string) // gets one line for each action and answer
}

// Call holds the parameters that DRBD passes to a handler.
type Call struct {
	Resource string // as in drbd.conf
	Peer     string // the other node's name
	// Supplied means that Haven has supplied this handler and the policy resource-and-stonith, which are not in drbd.conf.
	Supplied bool
}

// CallFromEnvironment reads a handler's environment. DRBD 8.4 sets DRBD_PEER and DRBD_PEERS; DRBD 9 sets a node id, and
// a name for each id. Without these variables the error has api.CodeUsage.
func CallFromEnvironment() (Call, error) {
	c := Call{Resource: os.Getenv("DRBD_RESOURCE"), Peer: os.Getenv("DRBD_PEER")}
	if id := os.Getenv("DRBD_PEER_NODE_ID"); c.Peer == "" && id != "" {
		c.Peer = os.Getenv("DRBD_NODE_ID_" + id)
	}
	if c.Peer == "" {
		if peers := strings.Fields(os.Getenv("DRBD_PEERS")); len(peers) == 1 {
			c.Peer = peers[0]
		}
	}
	if c.Resource == "" || c.Peer == "" {
		return c, control.Errorf(api.CodeUsage,
			"DRBD_RESOURCE and the peer (DRBD_PEER, DRBD_PEERS, or DRBD_PEER_NODE_ID with DRBD_NODE_ID_n) are not set: "+
				"this handler is meant to be called by DRBD; to see the state, run haven drbd status")
	}
	return c, nil
}

// UnfencePeer logs that this node's copy is up to date again. FencePeer records no ban, so there is
// none to remove. It needs only Log.
func (h Handler) UnfencePeer(call Call) {
	h.Log(fmt.Sprintf("%s: this node has finished resyncing from %s", call.Resource, call.Peer))
}
