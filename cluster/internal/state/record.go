package state

import (
	"encoding/json"
	"fmt"
	"reflect"

	"haven/cluster/api"
)

// Entry is the content of one entry of the raft log.
type Entry struct {
	ClusterVersion api.ClusterVersion // that a daemon must support to apply the entry; 0 means api.OldestVersion
	Timestamp      int64              // on the proposer's clock, in Unix milliseconds
	Records        []Record           // each record is applied or skipped independently; see Batchable
}

// Record is one decision. Each kind is a type of its own, listed in recordTypes.
//
// Many records have the fields Prev and Reason. Prev is the entry that the decision was based on. If a newer entry
// about the same subject is committed first, the record is stale, and a no-op. Reason is the text for the history.
type Record interface {
	// apply changes the state, and returns a notice for the history; one without a text is left out.
	// ok is false if the record was a no-op.
	apply(s *State, at entryInfo) (n api.Notice, ok bool)
}

// entryInfo describes the entry that a record is applied from.
type entryInfo struct {
	index     uint64
	timestamp int64
}

// Batchable reports whether a record may share an entry, and so an index, with other records. Such a record is about
// one group, and compares indexes only with earlier entries about that group.
func Batchable(r Record) bool {
	switch r.(type) {
	case *GrantRecord, *ReleaseRecord, *TrimRecord, *AmendRecord, *InterruptRecord, *StoppedRecord, *DeleteGroupRecord,
		*FailureRecord, *ExpireFailuresRecord, *FoundRunningRecord, *RefuseAdoptionRecord, *RegainedRecord,
		*SynchronousRecord, *SwitchoverRecord, *DetachRecord, *UnblockRecord, *SelfFencingRecord, *VacatedRecord,
		*WithholdRecord, *WithheldRecord:
		return true
	}
	return false
}

// Apply carries out the committed entry with the given index, and returns the notices that were added to the history.
// The function applied is called after each record; ok is false for a no-op.
func (s *State) Apply(index uint64, entry Entry, applied func(r Record, ok bool)) []api.Notice {
	var notices []api.Notice
	for _, r := range entry.Records {
		n, ok := r.apply(s, entryInfo{index: index, timestamp: entry.Timestamp})
		if ok && n.Text != "" {
			n.Index = index
			n.Timestamp = entry.Timestamp
			notices = append(notices, n)
		}
		applied(r, ok)
	}
	s.dropEndedOrigins()

	notices = api.Summarize(notices)
	for _, n := range notices {
		s.AppendHistory(n)
	}
	for _, r := range entry.Records {
		if join, ok := r.(*JoinRecord); ok {
			s.recordDroppedRequests(index, join.Dropped)
		}
	}
	return notices
}

// recordTypes has the type of each kind of record, by its name in the log.
var recordTypes = map[string]reflect.Type{
	"grant":         reflect.TypeFor[GrantRecord](),
	"release":       reflect.TypeFor[ReleaseRecord](),
	"stopped":       reflect.TypeFor[StoppedRecord](),
	"forget":        reflect.TypeFor[DeleteGroupRecord](),
	"regained":      reflect.TypeFor[RegainedRecord](),
	"self-fencing":  reflect.TypeFor[SelfFencingRecord](),
	"vacated":       reflect.TypeFor[VacatedRecord](),
	"interrupt":     reflect.TypeFor[InterruptRecord](),
	"trim":          reflect.TypeFor[TrimRecord](),
	"amend":         reflect.TypeFor[AmendRecord](),
	"withhold":      reflect.TypeFor[WithholdRecord](),
	"withheld":      reflect.TypeFor[WithheldRecord](),
	"found-running": reflect.TypeFor[FoundRunningRecord](),
	"unadopted":     reflect.TypeFor[RefuseAdoptionRecord](),
	"detach":        reflect.TypeFor[DetachRecord](),
	"synchronous":   reflect.TypeFor[SynchronousRecord](),
	"promoted":      reflect.TypeFor[ManualPromotionRecord](),
	"switchover":    reflect.TypeFor[SwitchoverRecord](),
	"forced-move":   reflect.TypeFor[ForcedMoveRecord](),
	"newest":        reflect.TypeFor[NewestCopyRecord](),
	"failure":       reflect.TypeFor[FailureRecord](),
	"kill-database": reflect.TypeFor[KillDatabaseRecord](),
	"reset-node":    reflect.TypeFor[ResetNodeRecord](),
	"expire":        reflect.TypeFor[ExpireFailuresRecord](),
	"unblock":       reflect.TypeFor[UnblockRecord](),
	"stray-storage": reflect.TypeFor[StrayStorageRecord](),
	"fence":         reflect.TypeFor[FenceRecord](),
	"fenced":        reflect.TypeFor[FenceResultRecord](),
	"cancel-fence":  reflect.TypeFor[CancelFenceRecord](),
	"in":            reflect.TypeFor[JoinRecord](),
	"discarded":     reflect.TypeFor[DiscardedRecord](),
	"out":           reflect.TypeFor[LeaveRecord](),
	"remove":        reflect.TypeFor[RemoveNodeRecord](),
	"offline":       reflect.TypeFor[OfflineRecord](),
	"outage":        reflect.TypeFor[OutageRecord](),
	"armed":         reflect.TypeFor[WatchdogArmedRecord](),
	"pausable":      reflect.TypeFor[PausableRecord](),
	"watchdog-test": reflect.TypeFor[WatchdogTestRecord](),
	"exposed":       reflect.TypeFor[UnfencedStorageRecord](),
	"mark":          reflect.TypeFor[MarkRecord](),
	"mismatch":      reflect.TypeFor[MismatchRecord](),
	"end-restart":   reflect.TypeFor[EndRestartRecord](),
	"thawed":        reflect.TypeFor[ThawedRecord](),
	"activate":      reflect.TypeFor[ActivateConfigRecord](),
	"cancel-config": reflect.TypeFor[CancelConfigRecord](),
	"upgrade":       reflect.TypeFor[UpgradeRecord](),
	"order":         reflect.TypeFor[RequestRecord](),
}

// kindOf returns the name of a record's kind in the log.
func kindOf(r Record) string {
	recordType := reflect.TypeOf(r).Elem()
	for kind, t := range recordTypes {
		if t == recordType {
			return kind
		}
	}
	panic(fmt.Sprintf("state: %T is missing from recordTypes", r))
}

// encodedEntry is the JSON form of an Entry.
type encodedEntry struct {
	Format    int             `json:"v"`
	Timestamp int64           `json:"w,omitempty"`
	Records   []encodedRecord `json:"rs"`
}

type encodedRecord struct {
	Kind    string          `json:"k"`
	Payload json.RawMessage `json:"p"`
}

// Marshal returns the data of the raft entry.
func (e Entry) Marshal() []byte {
	encoded := encodedEntry{Format: entryFormat(e.ClusterVersion), Timestamp: e.Timestamp}
	for _, r := range e.Records {
		encoded.Records = append(encoded.Records, encodedRecord{Kind: kindOf(r), Payload: mustMarshal(r)})
	}
	return mustMarshal(encoded)
}

func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("state: marshal %T: %v", v, err))
	}
	return data
}

// UnmarshalEntry reads what Entry.Marshal has written. It fails for damaged data and for an unsupported
// format; index is only used in those errors.
func UnmarshalEntry(index uint64, data []byte) (Entry, error) {
	var encoded encodedEntry
	err := json.Unmarshal(data, &encoded)
	switch {
	case encoded.Format > entryFormat(api.NewestVersion): // before err: a newer format may change a field's type
		err = newerVersionError(api.ClusterVersion(encoded.Format))
	case err == nil && encoded.Format < oldestEntryFormat:
		err = errWrittenBy030
	}
	if err != nil {
		return Entry{}, fmt.Errorf("read entry %d of the cluster state: %w", index, err)
	}

	entry := Entry{ClusterVersion: max(api.ClusterVersion(encoded.Format), api.OldestVersion), Timestamp: encoded.Timestamp}
	for _, r := range encoded.Records {
		recordType, known := recordTypes[r.Kind]
		if !known {
			continue
		}
		record := reflect.New(recordType).Interface().(Record)
		if err := json.Unmarshal(r.Payload, record); err != nil {
			return Entry{}, fmt.Errorf("read the %s record in entry %d of the cluster state: %w", r.Kind, index, err)
		}
		entry.Records = append(entry.Records, record)
	}
	return entry, nil
}
