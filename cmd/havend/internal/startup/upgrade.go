package startup

import (
	"errors"
	"fmt"
)

// checkUpgrade returns why it is not safe yet to replace a daemon of version 0.3.0. The two versions cannot exchange
// heartbeats, so outside maintenance mode the upgrade would cause failovers and fencing, as a network partition does.
func (s *Settings) checkUpgrade(state State) error {
	// The file counts, because the stored text may keep a line that the operator has removed, if it only repeated a default.
	file := s.ConfigSource()
	file.Node = state.Node
	if _, err := file.Read(); err != nil && !state.IsWitness() {
		return fmt.Errorf("this version refuses the configuration file; correct the file, and run haven configure reload:\n%s", err.Error())
	}
	if !state.Core.Status().Maintenance {
		return errors.New(upgradeSteps)
	}
	return nil
}

const upgradeSteps = `this version cannot work together with Haven 0.3.0. To upgrade without interrupting a service:
    1. On one node, run: haven node maintenance --all
    2. On each node and witness, install this version. Where it is already installed, run: haven node renew
    3. When all members are online again, run on one node: haven configure reload && haven node ready --all
Do this soon. A reboot starts the new version here, and this member then stays out of the cluster until the others are upgraded.
If the others were upgraded while this member was offline, only restart havend here`
