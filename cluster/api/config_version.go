package api

// ConfigVersion is a configuration that is or was active. The cluster state keeps the newest versions.
type ConfigVersion struct {
	// Number is the number of this version of the configuration. A cluster is created with version 1.
	Number int    `json:"version"`
	Digest string `json:"digest"` // equal for versions that differ only in comments
	// Timestamp is when the version was applied, in Unix milliseconds, or 0 if that is unknown.
	Timestamp int64 `json:"timestamp,omitempty"`
	// By is the user who applied the version. It is empty for version 1.
	By string `json:"by,omitempty"`
	// Node is the node on which the version was applied.
	Node string `json:"node,omitempty"`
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
