package legacy

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"haven/cluster/api"
)

// Entry is the content of one entry of the raft log.
type Entry struct {
	Timestamp int64    // on the proposer's clock, in Unix milliseconds
	Records   []Record // each is applied, or skipped as stale, by itself; see Batchable
	legacy    bool     // see State.Legacy
}

// Record is one decision. Each kind is a type of its own, listed in recordTypes.
//
// Two fields are common. Prev is the entry that the decision was based on: if there is a newer one
// about the same subject when it commits, the record is stale, and a no-op. Reason is the text for the history.
type Record interface {
	// apply changes the state, and returns a notice for the history; one without a text is left out.
	// ok is false if the record was a no-op.
	apply(s *State, at entryInfo) (n api.Notice, ok bool)
}

// entryInfo describes the entry that a record is applied from.
type entryInfo struct {
	index     uint64
	timestamp int64
	legacy    bool // see State.Legacy
}

// Apply carries out the committed entry with the given index, and calls applied after each of its
// records; ok is false for a no-op. It returns the notices that it has added to the history.
func (s *State) Apply(index uint64, entry Entry, applied func(r Record, ok bool)) []api.Notice {
	var notices []api.Notice
	s.Legacy = entry.legacy
	for _, r := range entry.Records {
		if s.Legacy {
			completeLegacyRecord(s, r)
		}
		n, ok := r.apply(s, entryInfo{index: index, timestamp: entry.Timestamp, legacy: s.Legacy})
		if ok && n.Text != "" {
			n.Index = index
			n.Timestamp = entry.Timestamp
			notices = append(notices, n)
		}
		applied(r, ok)
	}
	s.dropEndedOrigins()
	if s.Legacy {
		clearNewFields(s, notices)
	}

	notices = api.Summarize(notices)
	for _, n := range notices {
		s.AppendHistory(n)
	}
	for _, r := range entry.Records {
		if join, ok := r.(*JoinRecord); ok {
			s.recordDroppedOrders(index, join.Dropped)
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
	"requires":      reflect.TypeFor[RequiresRecord](),
	"found-running": reflect.TypeFor[FoundRunningRecord](),
	"unadopted":     reflect.TypeFor[RefuseAdoptionRecord](),
	"detach":        reflect.TypeFor[DetachRecord](),
	"synchronous":   reflect.TypeFor[SynchronousRecord](),
	"switchover":    reflect.TypeFor[SwitchoverRecord](),
	"newest":        reflect.TypeFor[NewestCopyRecord](),
	"failure":       reflect.TypeFor[FailureRecord](),
	"expire":        reflect.TypeFor[ExpireFailuresRecord](),
	"unblock":       reflect.TypeFor[UnblockRecord](),
	"fence":         reflect.TypeFor[FenceRecord](),
	"fenced":        reflect.TypeFor[FenceResultRecord](),
	"cancel-fence":  reflect.TypeFor[CancelFenceRecord](),
	"in":            reflect.TypeFor[JoinRecord](),
	"out":           reflect.TypeFor[LeaveRecord](),
	"remove":        reflect.TypeFor[RemoveNodeRecord](),
	"offline":       reflect.TypeFor[OfflineRecord](),
	"outage":        reflect.TypeFor[OutageRecord](),
	"armed":         reflect.TypeFor[WatchdogArmedRecord](),
	"thawed":        reflect.TypeFor[ThawedRecord](),
	"activate":      reflect.TypeFor[ActivateConfigRecord](),
	"timing":        reflect.TypeFor[TimingRecord](),
	"order":         reflect.TypeFor[OrderRecord](),
}

// entryFormat is the format of the entries of version 0.3.0.
const entryFormat = 3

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

func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("state: marshal %T: %v", v, err))
	}
	return data
}

// ErrOtherFormat is returned by UnmarshalEntry for data that is not an entry of version 0.3.0.
var ErrOtherFormat = errors.New("the entry was not written by Haven 0.3.0")

// UnmarshalEntry reads the data of a raft entry. index is only used in errors.
func UnmarshalEntry(index uint64, data []byte) (Entry, error) {
	var encoded encodedEntry
	if err := json.Unmarshal(data, &encoded); err != nil || encoded.Format != entryFormat && encoded.Format != legacyFormat {
		return Entry{}, ErrOtherFormat
	}

	entry := Entry{Timestamp: encoded.Timestamp, legacy: encoded.Format == legacyFormat}
	for _, r := range encoded.Records {
		recordType, known := recordTypes[r.Kind]
		if !known {
			continue
		}
		if entry.legacy {
			r.Payload = convertExports(r.Payload)
		}
		record := reflect.New(recordType).Interface().(Record)
		if err := json.Unmarshal(r.Payload, record); err != nil {
			return Entry{}, fmt.Errorf("read the %s record in entry %d of the cluster state: %w", r.Kind, index, err)
		}
		entry.Records = append(entry.Records, record)
	}
	return entry, nil
}
