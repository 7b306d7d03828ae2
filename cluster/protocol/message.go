package protocol

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// MessageFormat is the newest message format this program speaks. A message with a newer one
// is refused with ErrNewerFormat.
const MessageFormat = 1

// ErrNewerFormat is returned by DecodeMessage for a message of a newer Haven.
var ErrNewerFormat = errors.New("message has a newer format than this program knows")

// Message goes from one core to another. Exactly one of the pointers, or Raft or PublicState, is set.
// From, Boot, Start and Count identify the sender and the sequence, so late messages can be
// dropped where order matters.
type Message struct {
	Format  int    `json:"f"`
	From    string `json:"from"`
	Boot    string `json:"boot"`  // the sender's boot id
	Start   string `json:"start"` // this start of the sender's daemon
	Count   uint64 `json:"n"`     // rises with every message of this start
	Lineage string `json:"l,omitempty"`
	Parent  string `json:"p,omitempty"`
	// ID is the sender's raft id or, between two logs, the one that it had last; see state.Predecessor.
	ID uint64 `json:"id,omitempty"`
	// ToBoot is the boot of the receiver that the sender hears; empty if it hears none. It reveals two machines
	// with one name.
	ToBoot string `json:"to,omitempty"`
	// To is the name of the receiver if ToBoot is empty. A machine with another name may have its address.
	To string `json:"for,omitempty"`
	// Applied is how far the sender has applied the log of its lineage.
	Applied api.Position `json:"a,omitzero"`
	// Timing is the timing that the sender uses, for a node whose log is behind.
	Timing state.Timing `json:"tm,omitzero"`

	Raft      []byte        `json:"raft,omitempty"` // a marshalled raftpb.Message
	Heartbeat *Heartbeat    `json:"beat,omitempty"`
	Answer    *Answer       `json:"answer,omitempty"`
	Echo      *Echo         `json:"echo,omitempty"`
	Hello     *Hello        `json:"hello,omitempty"`
	Form      *Form         `json:"form,omitempty"`
	Welcome   *Welcome      `json:"welcome,omitempty"`
	Forward   *api.Order    `json:"forward,omitempty"`
	Refusal   *api.Refusal  `json:"refusal,omitempty"`
	Leave     *LeaveMessage `json:"bye,omitempty"`
	View      *View         `json:"view,omitempty"`

	Introduction *Introduction `json:"intro,omitempty"`
	Removal      *Removal      `json:"removal,omitempty"`

	// PublicState is for a witness: a marshalled raftpb.Snapshot of the public part of the state.
	PublicState []byte    `json:"brief,omitempty"`
	Handover    *Handover `json:"handover,omitempty"`

	Untrusted bool `json:"-"` // it has come through DecodeWitnessPacket
}

// Heartbeat is sent by the coordinator to every node, once per keepalive.
type Heartbeat struct {
	Term     uint64        `json:"t"`
	Sent     clock.Instant `json:"s"` // on the coordinator's clocks; comes back in the Answer
	Applied  uint64        `json:"a"`
	View     uint64        `json:"v"`           // number of the newest View
	RaftID   uint64        `json:"i"`           // the id this node has in the log
	Announce []string      `json:"g,omitempty"` // groups the node should announce again
	Sample   int64         `json:"c,omitempty"` // the newest request for the state of the copies; see SampleCopies
	// Deaf means that the coordinator hears no majority. The heartbeat asks for an answer but does
	// not delay an election.
	Deaf bool `json:"d,omitempty"`
	api.Lag
}

// Answer is a node's reply to a Heartbeat. A node also sends one on its own when it needs an Echo.
type Answer struct {
	Term      uint64        `json:"t"`
	Heartbeat clock.Instant `json:"b"`          // Sent of the newest heartbeat of this term, as received
	Deaf      clock.Instant `json:"e,omitzero"` // the same for heartbeats marked Deaf
	Sent      clock.Instant `json:"s"`          // on this node's clocks; comes back in the Echo
	Applied   uint64        `json:"a"`          // newest log entry applied here
	View      uint64        `json:"v"`          // newest View received
	// AppliedInMemory is the newest applied entry if that is beyond what is on disk; otherwise 0.
	AppliedInMemory uint64 `json:"i,omitempty"`
	// Busy means that raft's own response may be waiting for a slow disk.
	Busy            bool            `json:"u,omitempty"`
	WitnessProgress WitnessProgress `json:"kept,omitzero"` // of a witness

	// Ask lists the starts and fencing attempts that wait for confirmation.
	Ask []Permission `json:"q,omitempty"`

	Report
	Condition
}

// Report is what runs on a node. Its versions rise for as long as the daemon runs.
type Report struct {
	Version uint64 `json:"r"`
	// Base is a version that the coordinator has confirmed. Groups has only those that have changed
	// since then. With 0 it has all, and any other group is gone.
	Base   uint64        `json:"rb,omitempty"`
	Groups []GroupReport `json:"g,omitempty"`
	Checks []CheckReport `json:"c,omitempty"` // all of them, unless Base is Version
}

// View is the coordinator's status, for another node.
type View struct {
	api.Status
	// Base is the Version of a view that the node has confirmed. Groups has only those that have
	// changed since then, and At their positions among Total groups. With 0 it has all.
	Base  uint64 `json:"base,omitempty"`
	At    []int  `json:"at,omitempty"`
	Total int    `json:"total,omitempty"`
}

// Condition is the state of a node, apart from its groups.
type Condition struct {
	Probed         bool           `json:"p"`            // all resources have been probed, or are overdue
	Fencings       []FenceReport  `json:"o,omitempty"`  // this node's fencing attempts, until the log has their results
	Watchdog       time.Duration  `json:"w,omitempty"`  // timeout of the armed watchdog, or 0
	NoPing         bool           `json:"k,omitempty"`  // this node reaches none of the ping hosts
	Timing         uint64         `json:"tm,omitempty"` // the step of a change of timing that it confirms
	Leaving        bool           `json:"x,omitempty"`
	Disk           DiskState      `json:"z,omitzero"` // of its store
	Shortage       api.Shortage   `json:"sh,omitzero"`
	File           api.FileStatus `json:"fs,omitzero"`  // of its configuration file
	NoAddress      string         `json:"na,omitempty"` // see AddressState
	Key            api.KeyStatus  `json:"ky,omitzero"`
	DuplicateNodes []string       `json:"t2,omitempty"` // names that it hears from two machines
	Hardware       api.Hardware   `json:"hw,omitzero"`  // of this machine, until it has joined

	// Rejoining means that this node has abandoned a lineage, and waits for the decision about
	// the groups it still runs.
	Rejoining bool `json:"h,omitempty"`
	// Overruled means that it has done so for a recovery, and has no claim to those groups.
	Overruled bool `json:"ov,omitempty"`
	// Dropped lists the orders that were lost with that lineage. They go into the winner's
	// history.
	Dropped          []api.Notice `json:"d,omitempty"`
	AbandonedLineage string       `json:"f,omitempty"` // that lineage
}

// Differs reports whether the conditions differ in a way that matters to placement or to the status.
func (c *Condition) Differs(d *Condition) bool {
	switch {
	case c.Probed != d.Probed, c.Leaving != d.Leaving, c.Watchdog != d.Watchdog, c.Timing != d.Timing:
		return true
	case c.NoPing != d.NoPing, c.NoAddress != d.NoAddress, !slices.Equal(c.DuplicateNodes, d.DuplicateNodes):
		return true
	case c.Disk != d.Disk, c.Shortage != d.Shortage, c.File != d.File, c.Key != d.Key:
		return true
	}
	return false
}

// Replaces reports whether m makes it unnecessary to send old, an earlier message between
// the same nodes.
func (m *Message) Replaces(old *Message) bool {
	switch {
	case m.Heartbeat != nil && old.Heartbeat != nil:
		return m.Heartbeat.Deaf == old.Heartbeat.Deaf && len(old.Heartbeat.Announce) == 0
	case m.Answer != nil:
		return old.Answer != nil
	}
	return m.View != nil && old.View != nil
}

// Topic is the same for messages of which a slow link need only carry the newest. The core
// repeats each of these until it is answered. It is empty for other messages.
func (m *Message) Topic() string {
	switch {
	case m.Raft != nil, m.Handover != nil:
		return "log"
	case m.PublicState != nil:
		return "brief"
	case m.Answer != nil:
		return "answer"
	case m.Echo != nil:
		return "echo"
	case m.View != nil:
		return "view"
	case m.Form != nil:
		return "form"
	case m.Forward != nil:
		return "order " + m.Forward.ID
	}
	return ""
}

// GroupReport is the state of one group on one node.
type GroupReport struct {
	Group string         `json:"g"`
	State api.GroupState `json:"s"`
	// Index is the newest entry about the group's ownership that this node has
	// applied: it will never begin anything under an older one.
	Index uint64 `json:"i"`
	Since int64  `json:"w,omitempty"` // start of its run, in Unix milliseconds
	// Served is how long the group served here during a partition, and Unpinged how much of that
	// without a ping host, in milliseconds. They are set only while Rejoining.
	Served   int64 `json:"v,omitempty"`
	Unpinged int64 `json:"vp,omitempty"`
	// OwnedAlone means that the node has owned the group while it ran without its peer. It is set only while Rejoining.
	OwnedAlone bool `json:"oa,omitempty"`
	// Trimmed means that the owner has stopped the resources that the state.TrimRecord in entry Index has released.
	Trimmed bool `json:"t,omitempty"`
	// Foreign means that the node leaves the group unmanaged until it is adopted; see state.Adoption. State is then
	// GroupRunning if all of it runs, and GroupStopping if only a part does.
	Foreign      bool               `json:"a,omitempty"`
	Interference []api.Interference `json:"x,omitempty"`
	// Soft means that an address has or would have a soft failure, such as no carrier.
	Soft bool `json:"c,omitempty"`
	// Missing names a program, interface or device that is known to be missing, or is empty.
	Missing string `json:"l,omitempty"`
	// Inspection is the result of inspecting the group in the configuration with digest InspectedDigest:
	// "ok", what is missing, or empty if there is no result yet.
	Inspection      string `json:"k,omitempty"`
	InspectedDigest string `json:"kd,omitempty"`
	Taken           bool   `json:"kt,omitempty"` // see Inspected
	// CopyState combines the CopyState of all its resources, without Detail.
	CopyState CopyState `json:"d,omitzero"`
	// Sampled is the lowest CopyReported.Sample of its storage, but at least 1; 0 until all of that has been reported.
	Sampled int64 `json:"ds,omitempty"`
	// Copies lists the resources whose copy is Sole or has an up-to-date peer.
	Copies []CopyReport `json:"y,omitempty"`
	// Database is nil unless the group has a replicated database.
	Database *DatabaseReport `json:"db,omitempty"`
	// Permanent means that the group's addresses outlive this node's daemon.
	Permanent bool                 `json:"m,omitempty"`
	Resources []api.ResourceStatus `json:"r,omitempty"`
	Failures  []api.FailureReport  `json:"f,omitempty"` // not yet in the log
	// AwaitHooks means that the node has started the group, has stopped it on purpose or is leaving, and its hooks have not ended.
	AwaitHooks   bool              `json:"h,omitempty"`
	HookFailures []api.HookFailure `json:"hf,omitempty"`
}

// InspectionOK is the Inspection of a node that has everything.
const InspectionOK = "ok"

// Echo returns a node's send time to it. The node's lease lasts for one grace from that time.
type Echo struct {
	Term    uint64        `json:"t"`
	Boot    string        `json:"b"` // with Start, the daemon that Sent came from
	Start   string        `json:"d"`
	Sent    clock.Instant `json:"s"`
	Version uint64        `json:"r"` // newest report received
	Grants  []GrantIndex  `json:"g,omitempty"`
	Stay    bool          `json:"stay,omitempty"` // the node is leaving, but its vote is still needed
}

// GrantIndex names the newest entry about a group's ownership.
type GrantIndex struct {
	For   Permission `json:"g"`
	Index uint64     `json:"i"`
}

// Hello is sent twice per keepalive by a node without a coordinator, and in reply to nodes
// of another lineage.
type Hello struct {
	Digest         string `json:"d"`            // of the configuration file
	Voters         int    `json:"n"`            // number of voters in the sender's log
	Empty          bool   `json:"e"`            // nothing stored
	Lead           bool   `json:"c"`            // an active coordinator
	Led            bool   `json:"ld,omitempty"` // it has just abandoned a lineage in which it was coordinator
	Alone          bool   `json:"o"`            // the only voter of its lineage
	JoinedThisBoot bool   `json:"h,omitempty"`  // it has joined in this boot, so its groups may be running
	Index          uint64 `json:"i"`            // with Term: the end of its log
	Term           uint64 `json:"t,omitempty"`
	PeerLost       bool   `json:"des,omitempty"`    // a witness that has lost the only other voter
	StoreDelay     int64  `json:"d99,omitempty"`    // 99th percentile of a store commit, nanoseconds
	Meet           string `json:"m,omitempty"`      // the other lineage that has been met
	MeetStart      string `json:"ms,omitempty"`     // the daemon start of the node that was met
	LedFor         int64  `json:"led,omitempty"`    // nanoseconds as coordinator from the fork until the meeting
	Rank           int    `json:"rank"`             // the sender's config.Cluster.Rank
	Superseded     string `json:"p,omitempty"`      // the receiver's lineage, if it was abandoned for the sender's
	Origin         string `json:"origin,omitempty"` // first ancestor of the sender's lineage
	Forks          int    `json:"forks,omitempty"`  // how often it has been forked since
	Descendant     bool   `json:"desc,omitempty"`   // the sender's lineage descends from the receiver's

	Recovered int64 `json:"rec,omitempty"` // see state.State.Recovered
}

// End returns the position of the last entry in the sender's log.
func (h *Hello) End() api.Position { return api.Position{Term: h.Term, Index: h.Index} }

// Form asks a voter with an empty store to join in founding a cluster.
type Form struct {
	Lineage string `json:"l"`
	Digest  string `json:"d"`
	Initial []byte `json:"s"` // the marshalled first snapshot, the same for all
	Stored  bool   `json:"k"` // answer: it is on stable storage here
}

// Welcome gives a node its raft id in this lineage.
type Welcome struct {
	RaftID uint64 `json:"id"`
	Boot   string `json:"b"` // with Start, the daemon it is meant for
	Start  string `json:"s"`
}

// Introduction answers the Hello of a node without a coordinator. It lists the nodes of the
// configuration in entry Index.
type Introduction struct {
	Index uint64        `json:"i"`
	Nodes []config.Node `json:"n"`
	// Sealed is, from a witness, an Introduction that a node has sealed. Nothing else counts then.
	Sealed []byte `json:"s,omitempty"`
}

// Removal answers any message of a node that has been removed from the cluster.
type Removal struct {
	Origin string `json:"o"` // first ancestor of the sender's lineage
	Index  uint64 `json:"i"` // the entry that removed it
	// Below is set instead of Index if the node has a new machine. The Removal is for raft ids below it.
	Below uint64 `json:"b,omitempty"`

	Recovered int64 `json:"r,omitempty"` // see state.State.Recovered
}

// LeaveMessage is the last message of a daemon that has left, or of a coordinator that hands over.
// Voters then elect without waiting for deadtime.
type LeaveMessage struct {
	Term uint64 `json:"t"`
}

// Encode returns the bytes that go over the wire.
func (m *Message) Encode() ([]byte, error) {
	m.Format = MessageFormat
	b, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	return b, nil
}

// DecodePacket reads a packet with one encoded message per line. It returns the valid messages
// even if others cause an error.
func DecodePacket(b []byte) ([]Message, error) {
	var messages []Message
	var errs []error
	for line := range bytes.SplitSeq(b, []byte("\n")) {
		m, err := DecodeMessage(line)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		messages = append(messages, m)
	}
	return messages, errors.Join(errs...)
}

// Limits of a witness's packet. An honest one has less than half of each.
const (
	maxWitnessMessages = 24
	maxWitnessValues   = 400
)

// DecodeWitnessPacket is DecodePacket for a sender that may be hostile. It refuses long lists: three
// bytes of JSON can become hundreds in memory. The core accepts these messages only if From is a witness.
func DecodeWitnessPacket(b []byte) ([]Message, error) {
	if bytes.Count(b, []byte("\n")) >= maxWitnessMessages || bytes.Count(b, []byte(",")) >= maxWitnessValues {
		return nil, errors.New("decode message: it has more values than a witness sends")
	}
	messages, err := DecodePacket(b)
	for i := range messages {
		messages[i].Untrusted = true
	}
	return messages, err
}

// DecodeMessage reads what Encode wrote. It never panics, whatever the bytes.
func DecodeMessage(b []byte) (Message, error) {
	var m Message
	err := json.Unmarshal(b, &m)
	switch {
	case m.Format > MessageFormat:
		return Message{}, fmt.Errorf("decode message from %q: %w (%d, known %d)", m.From, ErrNewerFormat, m.Format, MessageFormat)
	case err != nil:
		return Message{}, fmt.Errorf("decode message: %w", err)
	case m.Format < 1 || m.From == "" || m.Boot == "" || m.Start == "":
		return Message{}, errors.New("decode message: sender missing")
	}
	return m, nil
}

// SameReport reports whether all fields of two reports are equal. It avoids reflection where it can, because it
// runs for every report.
func SameReport(x, y *GroupReport) bool {
	switch {
	case x.Group != y.Group, x.State != y.State, x.Index != y.Index, x.Since != y.Since:
		return false
	case x.Served != y.Served, x.Unpinged != y.Unpinged, x.OwnedAlone != y.OwnedAlone:
		return false
	case x.Trimmed != y.Trimmed, x.Foreign != y.Foreign, x.Soft != y.Soft, x.Permanent != y.Permanent:
		return false
	case x.Missing != y.Missing, x.Inspection != y.Inspection, x.InspectedDigest != y.InspectedDigest, x.Taken != y.Taken:
		return false
	case x.CopyState != y.CopyState, x.Sampled != y.Sampled, !slices.Equal(x.Copies, y.Copies):
		return false
	case x.AwaitHooks != y.AwaitHooks, !slices.Equal(x.HookFailures, y.HookFailures):
		return false
	case !slices.Equal(x.Resources, y.Resources), !slices.Equal(x.Failures, y.Failures):
		return false
	case !slices.Equal(x.Interference, y.Interference):
		return false
	}
	return x.Database == y.Database || reflect.DeepEqual(x.Database, y.Database)
}

// CannotCheck begins the reason of a started resource whose status cannot be checked.
const CannotCheck = "its status cannot be checked: "
