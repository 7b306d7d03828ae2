package simulation

import (
	"fmt"
	"time"

	"haven/cluster/protocol"
)

// pingDampening is how long a change of ping reachability must last to be reported.
const pingDampening = 5 * time.Second

// setPingReachable sets whether the node reaches the ping hosts.
func (n *node) setPingReachable(ok bool) {
	if n.pingFails == !ok {
		return
	}
	n.pingFails = !ok
	if n.daemon == nil || len(n.file.Ping) == 0 {
		return
	}
	n.pingLater(pingDampening)
}

// pingLater reports the ping state after a delay, unless it has changed
// meanwhile.
func (n *node) pingLater(after time.Duration) {
	generation := n.daemon.generation
	was := n.pingFails
	n.w.push(after, event{kind: evNodeFunc, node: n, fn: func() {
		if !n.runsDaemon(generation) || n.pingFails != was {
			return
		}
		word := "up"
		if was {
			word = "down"
		}
		if n.daemon.pingState == word {
			return
		}
		n.daemon.pingState = word
		ev := protocol.Pinged{OK: !was}
		if was {
			ev.Reason = "none of the ping hosts answers"
		}
		n.deliver(ev)
	}})
}

func (c *command) ping() error {
	nodes, err := c.leadingNodes(1)
	if err != nil {
		return err
	}
	word := c.next()
	if word != "up" && word != "down" {
		return fmt.Errorf("expected up or down")
	}
	for _, n := range nodes {
		n.setPingReachable(word == "up")
	}
	return nil
}
