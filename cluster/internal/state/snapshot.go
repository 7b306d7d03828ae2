package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"haven/config"
)

// snapshotFormat is the format of the snapshots that this program writes.
const snapshotFormat = 5

// Marshal returns the state as the data of a snapshot. Equal states give equal bytes.
func (s *State) Marshal() []byte {
	stored := *s
	stored.Format = snapshotFormat
	stored.Groups = make(map[string]*Group, len(s.Groups))
	var def config.Group // declared outside the loop, because the variable escapes to the heap
	for name, g := range s.Groups {
		def, _ = s.Configured(name)
		stored.Groups[name] = g.forSnapshot(&def)
	}
	return mustMarshal(&stored)
}

// Unmarshal reads what Marshal has written. It fails for damaged data and for an unsupported format.
func Unmarshal(b []byte) (*State, error) {
	s := new(State)
	err := json.Unmarshal(b, s)
	if s.Format > snapshotFormat { // before err: a newer format may change a field's type
		return nil, fmt.Errorf("read stored state: format %d is newer than this version supports (%d): "+
			"reinstall the newer version", s.Format, snapshotFormat)
	}
	if s.Format > 0 && s.Format < snapshotFormat {
		// The snapshot of the older coordinator is already on disk here, so upgrading that node is not enough.
		return nil, fmt.Errorf("read stored state: format %d is older than this version supports (%d): "+
			"an older Haven wrote it, on this node or on another; stop havend here, upgrade all members as the manual describes, "+
			"and move haven.db aside on this node again", s.Format, snapshotFormat)
	}
	if err != nil {
		return nil, fmt.Errorf("read stored state: %w", err)
	}
	if s.Nodes == nil || s.Groups == nil {
		return nil, errors.New("read stored state: incomplete")
	}

	// Restore what forSnapshot has left out.
	for _, def := range s.Config.Groups {
		if g := s.Groups[def.Name]; g != nil && g.Spec.Name == "" {
			g.Spec = def
		}
	}
	for _, g := range s.Groups {
		if g.GrantedAsDefined {
			g.Granted = g.Spec.Resources
			g.GrantedAsDefined = false
		}
	}
	return s, nil
}

// Clone returns a deep copy of the state.
func (s *State) Clone() *State {
	clone, err := Unmarshal(s.Marshal())
	if err != nil {
		panic("state: its own snapshot is always readable: " + err.Error())
	}
	return clone
}

// forSnapshot returns a copy of the group that omits Spec if equal to the configured definition, and Granted if equal
// to Spec.Resources. Unmarshal restores both fields by sharing, so each definition is in memory only once, too.
func (g *Group) forSnapshot(configured *config.Group) *Group {
	short := *g
	if g.Granted != nil && reflect.DeepEqual(g.Granted, g.Spec.Resources) {
		short.Granted = nil
		short.GrantedAsDefined = true
	}
	if reflect.DeepEqual(&g.Spec, configured) {
		short.Spec = config.Group{}
	}
	return &short
}
