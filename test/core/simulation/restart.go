package simulation

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// daemonRestart is a systemctl restart of a daemon that has yet to exit.
type daemonRestart struct {
	request string        // the ID of its announcement
	gap     time.Duration // from its exit until the next daemon starts
}

// restartDaemon is the command restartdaemon NODE [D].
func (c *command) restartDaemon() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	gap, err := c.duration(100 * time.Millisecond)
	if err != nil {
		return err
	}
	d := n.daemon
	if d == nil || d.leaving || d.restart != nil {
		return fmt.Errorf("the daemon of %s does not run, or is exiting already", n.name)
	}
	n.w.rules.recordDisturbance()
	n.w.tracef("systemd restarts the daemon of %s", n.name)
	d.restart = &daemonRestart{gap: gap}
	if n.witness {
		return n.leave()
	}
	d.restart.request = n.w.nextRequestID()
	n.w.request(n, api.Request{Verb: api.RequestRenew, Node: n.name})
	return nil
}

// continueRestart lets a daemon exit when the announcement of its restart has been answered, as havend does.
func (n *node) continueRestart(d *daemon, answered string) {
	if d.restart != nil && d.restart.request == answered {
		n.answerLater(d, time.Millisecond, func() protocol.Event { return protocol.Restart{} })
	}
}

// startNextDaemon is called when the daemon d has exited by itself.
func (n *node) startNextDaemon(d *daemon) {
	if d.restart == nil {
		return
	}
	boots := n.boots
	n.restartedInBoot = boots
	n.w.push(d.restart.gap, event{kind: evNodeFunc, node: n, fn: func() {
		if n.boots == boots {
			n.restartedInBoot = 0
			_ = n.startDaemon() // a script may have started one, or cut the power
		}
	}})
}

// pingMachine carries out a PingMachine. A kernel answers without a daemon, but nobody relays for it.
func (n *node) pingMachine(d *daemon, name string) {
	w := n.w
	target := w.byName[name].receiver()
	if target == nil || !target.powered || target.suspended || !w.net.directBothWays(n, target) {
		return
	}
	arrives := 1 - w.net.loss
	if w.net.loss > 0 && w.random.Float64() >= arrives*arrives {
		return
	}
	n.answerLater(d, 2*(w.net.delay+time.Millisecond), func() protocol.Event { return protocol.MachineAnswered{Node: name} })
}

// showsWaiver reports whether the node knows that its lease is waived.
func (n *node) showsWaiver() bool {
	self, _ := n.daemon.status().FindNode(n.nodeName())
	return self.LeaseWaived
}
