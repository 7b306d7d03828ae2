package legacy

// WitnessState is what only the state of a witness has.
type WitnessState struct {
	StateIndex   uint64 `json:"briefed"`                // the entry after which the coordinator had this state
	Introduction []byte `json:"introduction,omitempty"` // a sealed protocol.Introduction
	Snapshot     []byte `json:"snapshot,omitempty"`     // sealed: the whole state at the start of the witness's log
	Key          string `json:"key,omitempty"`          // the KeyMark of Snapshot
}
