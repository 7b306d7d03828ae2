package drbd

import (
	"encoding/json"
	"strings"

	"haven/internal/diag"
)

// resourceV9 is one resource in the output of DRBD 9's `drbdsetup status --json`; see drbdsetup(8).
type resourceV9 struct {
	Name      string `json:"name"`
	Role      string `json:"role"`
	Suspended bool   `json:"suspended"`
	User      bool   `json:"suspended-user"`
	NoData    bool   `json:"suspended-no-data"`
	Fencing   bool   `json:"suspended-fencing"`
	Devices   []struct {
		Volume int    `json:"volume"`
		Minor  int    `json:"minor"`
		Disk   string `json:"disk-state"`
	} `json:"devices"`
	Connections []struct {
		Name       string `json:"name"`
		Connection string `json:"connection-state"`
		Role       string `json:"peer-role"`
		Volumes    []struct {
			Volume      int      `json:"volume"`
			Replication string   `json:"replication-state"`
			Disk        string   `json:"peer-disk-state"`
			OutOfSync   int64    `json:"out-of-sync"`
			Details     bool     `json:"has-sync-details"`
			Verifying   bool     `json:"has-online-verify-details"`
			InSync      float64  `json:"percent-in-sync"`
			Done        *float64 `json:"percent-resync-done"`
			Left        *float64 `json:"estimated-seconds-to-finish"`
			Speed       *float64 `json:"db/dt [MiB/s]"`
			Speed1      *float64 `json:"db1/dt1 [MiB/s]"`
		} `json:"peer_devices"`
	} `json:"connections"`
}

// noEstimate is what drbdsetup prints as the seconds left while a resync makes no progress.
const noEstimate = 987654321

// parseV9 reads the status of every resource that is up.
func parseV9(b []byte, version string) ([]Status, error) {
	// If nothing is up, some versions print a comment instead of an empty list.
	if text := strings.TrimSpace(string(b)); text == "" || strings.HasPrefix(text, "# No currently configured") {
		return nil, nil
	}
	var reports []resourceV9
	if err := json.Unmarshal(b, &reports); err != nil {
		return nil, diag.Errorf("read the output of drbdsetup status --json: %w: %.80q", err, b)
	}

	var all []Status
	for _, r := range reports {
		s := Status{Resource: r.Name, Version: version, Configured: true, Role: r.Role, Suspended: r.suspendReason()}
		for _, d := range r.Devices {
			s.Volumes = append(s.Volumes, Disk{Volume: d.Volume, Minor: d.Minor, Role: r.Role, State: d.Disk})
		}
		for _, c := range r.Connections {
			p := Peer{Name: c.Name, Connection: c.Connection, Role: c.Role}
			for _, v := range c.Volumes {
				pv := PeerVolume{Volume: v.Volume, Replication: v.Replication, Disk: v.Disk, OutOfSync: v.OutOfSync}
				if v.Details || v.Verifying {
					sync := Sync{Percent: v.InSync}
					if v.Done != nil {
						sync.Percent = *v.Done
					}
					for _, speed := range []*float64{v.Speed1, v.Speed} { // the overall average wins: it is steadier
						if speed != nil && *speed > 0 && *speed < 1e9 {
							sync.Speed = int64(*speed * 1024)
						}
					}
					if sync.Speed > 0 && v.Left != nil && *v.Left >= 0 && *v.Left < noEstimate {
						sync.Left = timeLeft(int64(*v.Left))
					}
					pv.Sync = &sync
				}
				p.Volumes = append(p.Volumes, pv)
			}
			s.Peers = append(s.Peers, p)
		}
		all = append(all, s)
	}
	return all, nil
}

// suspendReason explains why I/O is suspended; empty if it is not.
func (r *resourceV9) suspendReason() string {
	var reasons []string
	if r.Fencing {
		reasons = append(reasons, "the peer is not known to be fenced or outdated")
	}
	if r.NoData {
		reasons = append(reasons, "no replica of the data is reachable")
	}
	if r.User {
		reasons = append(reasons, "drbdadm suspend-io was run")
	}
	if len(reasons) == 0 && r.Suspended {
		return "see drbdsetup status"
	}
	return strings.Join(reasons, " and ")
}
