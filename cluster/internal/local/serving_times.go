package local

import "haven/cluster/api"

// serves reports whether the group has storage that runs and, if it has addresses, one with a
// carrier.
func (lg *localGroup) serves() bool {
	var storage, addressed, carrier bool
	for _, lr := range lg.resources {
		switch running := lr.state == api.ResourceRunning; {
		case lr.def.Address:
			addressed, carrier = true, carrier || running && lr.soft == ""
		case lr.def.Exclusive || lr.def.Replicated:
			if storage = true; !running {
				return false
			}
		}
	}
	return storage && (carrier || !addressed)
}
