package startup

import (
	"cmp"

	"haven/agents/standard"
	"haven/config"
	"haven/config/key"
	"haven/resources"
)

// Files holds the configuration and the keys from this node's files.
type Files struct {
	*standard.Reading
	keys key.Keys
}

// ConfigSource describes this node's files. Reading is lenient: the daemon must start even if an OCF agent's
// version differs from other nodes'.
func (s *Settings) ConfigSource() standard.Source {
	return standard.Source{
		File:       s.ConfigFile,
		Heartbeat:  s.HeartbeatDir,
		SplitBrain: s.SplitBrain != "",
		Node:       cmp.Or(s.KnownNode, s.Node),
		RunDir:     s.RunDir,
		Programs:   resources.Programs{Purpose: "meta-data"}, Lenient: true,
	}
}

// Load reads and validates the configuration and the keys.
func (s *Settings) Load() (*Files, error) {
	r, err := s.ConfigSource().Read()
	if err != nil {
		return nil, err
	}
	if err := r.CheckNode(); err != nil {
		return nil, PermanentError{Err: err}
	}
	keys, err := s.ReadKeys()
	return &Files{Reading: r, keys: keys}, err
}

// SettingsNeedingRestart lists the settings that are read only at startup and now differ from initial.
// Most of them cannot change at all in a running cluster.
func (s *Files) SettingsNeedingRestart(initial *config.Cluster) []string {
	now := &s.Loaded.Cluster
	var changed []string
	if now.Name != initial.Name {
		changed = append(changed, "cluster")
	}
	if now.Port != initial.Port {
		changed = append(changed, "port")
	}
	if now.Realtime != initial.Realtime {
		changed = append(changed, "realtime")
	}
	return changed
}
