package local

import "haven/cluster/api"

// serves reports whether the group has storage that runs and, if it has addresses, one with a
// carrier.
func (lg *localGroup) serves() bool {
	var storage, addressed, carrier bool
	for _, lr := range lg.resources {
		running := lr.state == api.ResourceRunning
		switch {
		case lr.def.Address:
			addressed = true
			carrier = carrier || running && lr.softFailure == ""
		case lr.def.Exclusive || lr.def.Replicated:
			if !running {
				return false
			}
			storage = true
		}
	}
	return storage && (carrier || !addressed)
}
