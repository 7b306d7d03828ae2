package api

// KeyStatus says what is unusual about a node's keys. The core only carries it to the status of all nodes.
type KeyStatus struct {
	Changing bool         `json:"changing,omitempty"` // its daemon has more than one key
	File     KeyFileState `json:"file,omitempty"`
}

// KeyFileState is how a node's key file differs from the keys that its daemon uses. Empty: it does not.
type KeyFileState string

// The states of a key file.
const (
	KeyFileUnusable KeyFileState = "unusable"
	KeyFileOther    KeyFileState = "other"   // with it, the other nodes would reject this node's packets
	KeyFileChanged  KeyFileState = "changed" // it fits the keys in use
)
