package api

// ConfigVersion is a configuration that is or was active. The cluster state has the newest ones.
type ConfigVersion struct {
	Number    int    `json:"version"`             // from 1, which the cluster was created with
	Digest    string `json:"digest"`              // versions that differ in comments only have the same
	Timestamp int64  `json:"timestamp,omitempty"` // when it was applied, in Unix milliseconds; 0: unknown
	By        string `json:"by,omitempty"`        // who applied it; empty for the first
	Node      string `json:"node,omitempty"`      // where
	// Changes summarizes how it differs from the version before, one change per line.
	Changes []string `json:"changes,omitempty"`
	// Text is its haven.toml, which may hold passwords. It is empty for Heartbeat's files.
	Text string `json:"text,omitempty"`
}

// VersionOf returns the number of the active version, which is the last one, if it has that digest. Otherwise it returns 0.
func VersionOf(versions []ConfigVersion, digest string) int {
	if len(versions) == 0 || versions[len(versions)-1].Digest != digest {
		return 0
	}
	return versions[len(versions)-1].Number
}
