package api

// Interference says that another program keeps starting a resource where it is not to run, or keeps removing
// an address where it is.
type Interference struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Removes  bool   `json:"removes,omitempty"`
}
