package state

import (
	"encoding/json"
	"errors"
	"fmt"

	"haven/cluster/api"
)

// UpgradeRecord raises the cluster version.
type UpgradeRecord struct {
	Version api.ClusterVersion `json:"v"`

	// State is set only in the first record after an inherited log, and replaces the state on every node. Some records had
	// other effects in the old version, and each node has replayed them from its own snapshot, so the nodes' states may
	// differ. The record is then a no-op unless it directly follows the entry Prev.
	State json.RawMessage `json:"s,omitempty"`
	Prev  uint64          `json:"p,omitempty"`
}

func (r *UpgradeRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if r.Version <= s.ClusterVersion {
		return api.Notice{}, false
	}
	if r.State != nil {
		agreed, err := Unmarshal(r.State)
		if err != nil || at.index != r.Prev+1 {
			return api.Notice{}, false
		}
		*s = *agreed
	}
	s.ClusterVersion = r.Version
	text := fmt.Sprintf("the cluster version is now %v: no member can go back to an earlier version", r.Version)
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeVersion, Text: text}, true
}

// NewEntry returns the entry that proposes the records. timestamp is in Unix milliseconds.
func (s *State) NewEntry(timestamp int64, records []Record) Entry {
	entry := Entry{ClusterVersion: s.ClusterVersion, Timestamp: timestamp, Records: records}
	for _, r := range records {
		if upgrade, ok := r.(*UpgradeRecord); ok {
			entry.ClusterVersion = upgrade.Version // an older daemon must not skip this record
		}
	}
	return entry
}

// Lacks returns what a record uses that is newer than the cluster version. ok is false if there is no such thing. This is
// the only test of the kind: a request that fails it is refused, and any other record is not proposed. So no rule needs to
// ask for the version.
func (s *State) Lacks(r Record) (novelty api.Novelty, ok bool) {
	if s.ClusterVersion == api.NewestVersion {
		return api.Novelty{}, false
	}
	if request, isRequest := r.(*RequestRecord); isRequest {
		novelty = request.Request.Novelty()
	} else {
		novelty = api.FindNovelty(r)
	}
	return novelty, novelty.Since > s.ClusterVersion
}

// RejectNovelty refuses a request that uses something newer than the cluster version, and otherwise returns nil. The node
// that takes the request must call it, because an older coordinator would drop unknown fields unnoticed.
func (s *State) RejectNovelty(req api.Request) *api.RequestResult {
	novelty, ok := s.Lacks(&RequestRecord{Request: req})
	if !ok {
		return nil
	}
	return Refuse(api.CodeUnsatisfied, "%s needs Haven %v on all members, but the cluster version is still %v: "+
		"finish the upgrade first; `haven status` shows the next step", novelty.Name, novelty.Since, s.ClusterVersion)
}

// oldestEntryFormat is the format of the entries under api.OldestVersion.
const oldestEntryFormat = 4

// entryFormat returns the format of the entries under a cluster version. A daemon refuses a newer format than it knows.
func entryFormat(v api.ClusterVersion) int {
	if v <= api.OldestVersion {
		return oldestEntryFormat
	}
	return int(v)
}

func newerVersionError(v api.ClusterVersion) error {
	return fmt.Errorf("the cluster version is %v, but this Haven supports only up to %v: install Haven %[1]v or newer on this member",
		v, api.NewestVersion)
}

// errWrittenBy030 is the error for what version 0.4.0 has inherited. That version converts such data only when it
// compacts its log.
var errWrittenBy030 = errors.New("it was written by Haven 0.3.0 or earlier, and only Haven 0.4.0 can convert it: " +
	"follow the steps under \"From 0.3.0\" in /usr/share/doc/haven/how-to/upgrade.md")
