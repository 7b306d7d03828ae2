package protocol

// WitnessProgress is what a witness has stored. It reports that in each Answer.
type WitnessProgress struct {
	StateIndex uint64 `json:"b"` // index of the newest public state that it has received
	Snapshot   uint64 `json:"s"` // index of its sealed snapshot
	Key        string `json:"k"` // the KeyMark of that snapshot
}

// Public returns what a witness may see of a view: names, states and numbers.
func (v *View) Public() *View {
	return &View{Status: v.Status.Public(), Base: v.Base, At: v.At, Total: v.Total}
}
