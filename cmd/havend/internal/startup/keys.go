package startup

import (
	"fmt"
	"path/filepath"

	"haven/config/heartbeat"
	"haven/config/key"
	"haven/internal/nodefile"
	"haven/problem"
)

// UsesAuthkeys reports whether the keys come from Heartbeat's authkeys. An authkeys file that selects crc has no
// secret, so the daemon then needs its own key file.
func (s *Settings) UsesAuthkeys() bool {
	if s.HeartbeatDir == "" {
		return false
	}
	secrets, err := heartbeat.Keys(s.HeartbeatDir)
	return err != nil || len(secrets) > 0
}

// KeyFile returns the path of the key file, which may be Heartbeat's authkeys.
func (s *Settings) KeyFile() string {
	if s.UsesAuthkeys() {
		return filepath.Join(s.HeartbeatDir, "authkeys")
	}
	return s.Key
}

// ReadKeys reads the key file. The first key is for sending.
func (s *Settings) ReadKeys() (keys key.Keys, err error) {
	if s.HeartbeatDir != "" {
		secrets, err := heartbeat.Keys(s.HeartbeatDir)
		for _, secret := range secrets {
			keys = append(keys, key.FromSecret([key.Size]byte(secret)))
		}
		if err != nil || len(keys) > 0 {
			return keys, err
		}
	}
	return key.Read(s.Key)
}

// CheckSecrets returns the errors of heartbeat.CheckSecrets, if the daemon runs from Heartbeat's files.
func (s *Settings) CheckSecrets() problem.List {
	if s.HeartbeatDir == "" {
		return nil
	}
	return heartbeat.CheckSecrets(s.HeartbeatDir)
}

// predecessor is what a daemon leaves in the run directory for the next one of this boot. So a
// crash changes nothing, whatever has happened to the key file meanwhile.
type predecessor struct {
	Boot string   `json:"boot"`
	Node string   `json:"node"`
	Keys key.Keys `json:"keys"` // empty after a clean shutdown with a usable key file
}

func (s *Settings) predecessorFile() nodefile.File {
	return nodefile.Volatile(filepath.Join(s.RunDir, "predecessor"))
}

// readPredecessor returns nil unless a daemon is known to have run as this node in this boot. The caller then reads the
// key file and verifies the host's name, as after a boot.
func (s *Settings) readPredecessor(boot, node string) *predecessor {
	p, err := s.predecessorFile().ReadJSON[predecessor]()
	if err != nil || p.Boot != boot || p.Node != node {
		return nil
	}
	return &p
}

// SaveKeys leaves keys in the run directory for the next daemon of this boot. If keys is empty, or after an error, that
// daemon reads the key file.
func (s *Settings) SaveKeys(boot, node string, keys key.Keys) error {
	err := s.predecessorFile().WriteJSON(predecessor{Boot: boot, Node: node, Keys: keys})
	if err != nil {
		_ = s.predecessorFile().Remove() // the file may have older keys
	}
	return err
}

// startKeys returns the keys that a daemon with a store starts with. previous may be nil.
func (s *Settings) startKeys(previous *predecessor) (*key.Ring, error) {
	if previous != nil && len(previous.Keys) > 0 {
		return key.NewRing(previous.Keys), nil
	}
	keys, err := s.ReadKeys()
	if err != nil {
		return nil, TemporaryError{"is waiting for the cluster key (copy it from another node)", err}
	}
	return key.NewRing(keys), nil
}

// CheckKeyKind keeps a node from starting with a witness key: its peers would reject its packets.
func (s *Settings) CheckKeyKind(state State) error {
	if state.Keys.IsWitness() && !state.IsWitness() {
		return TemporaryError{"is waiting for the nodes' key", s.WitnessKeyError()}
	}
	return nil
}

// WitnessKeyError returns the error for a node whose key file has only a witness key.
func (s *Settings) WitnessKeyError() error {
	return fmt.Errorf("%s contains only a witness key, but this host is not a witness: copy the file from a node (scp -p)",
		s.KeyFile())
}
