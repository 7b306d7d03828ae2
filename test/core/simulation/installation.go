package simulation

import "haven/cluster/protocol"

// reportInstallation tells the daemon whether packages are being installed on the node.
func (n *node) reportInstallation() {
	inProgress := false
	for _, t := range n.faults {
		inProgress = inProgress || t.installing || t.upgrading
	}
	if n.daemon != nil && n.daemon.installing != inProgress {
		n.daemon.installing = inProgress
		n.deliver(protocol.InstallationChanged{InProgress: inProgress})
	}
}

// suspectResource prompts the daemon to check the resource with that identity, if it runs.
func (n *node) suspectResource(id string) {
	if r := n.resourceWithID(id); r != nil && r.state == stateRunning {
		n.suspect(r)
	}
}
