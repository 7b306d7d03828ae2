package api

// ConfigVersion is a configuration that is or was active. The cluster state keeps the newest versions.
type ConfigVersion struct {
	Number    int    `json:"version"`             // the cluster was created with version 1
	Digest    string `json:"digest"`              // equal for versions that differ only in comments
	Timestamp int64  `json:"timestamp,omitempty"` // when the version was applied, in Unix milliseconds; 0 if unknown
	By        string `json:"by,omitempty"`        // who applied the version; empty for version 1
	Node      string `json:"node,omitempty"`      // the node on which the version was applied
	// Changes summarizes the differences from the previous version, one change per line.
	Changes []string `json:"changes,omitempty"`
	// Text is the content of haven.toml, which may hold passwords. It is empty for Heartbeat's files.
	Text string `json:"text,omitempty"`
}

// VersionOf returns the number of the last version, which is the active one, or 0 if that version has another digest.
func VersionOf(versions []ConfigVersion, digest string) int {
	if len(versions) == 0 || versions[len(versions)-1].Digest != digest {
		return 0
	}
	return versions[len(versions)-1].Number
}
