package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"haven/cluster/api"
	"haven/config"
)

// Marshal returns the state as the data of a snapshot. Equal states give equal bytes.
func (s *State) Marshal() []byte {
	stored := *s
	stored.ClusterVersion = max(s.ClusterVersion, api.OldestVersion)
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
	if s.ClusterVersion > api.NewestVersion { // before err: a newer format may change a field's type
		return nil, fmt.Errorf("read stored state: %w", newerVersionError(s.ClusterVersion))
	}
	if s.ClusterVersion > 0 && s.ClusterVersion < api.OldestVersion {
		return nil, fmt.Errorf("read stored state: %w", errWrittenBy030)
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
