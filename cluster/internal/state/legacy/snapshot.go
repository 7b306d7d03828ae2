package legacy

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"haven/config"
)

// snapshotFormat is the format of the snapshots of version 0.3.0.
const snapshotFormat = 3

// Marshal returns the state as the data of a snapshot. Equal states give equal bytes.
func (s *State) Marshal() []byte {
	stored := *s
	stored.Format = snapshotFormat
	stored.Groups = make(map[string]*Group, len(s.Groups))
	var def config.Group // outside the loop, because it is on the heap
	for name, g := range s.Groups {
		def, _ = s.Configured(name)
		stored.Groups[name] = g.forSnapshot(&def)
	}
	return mustMarshal(&stored)
}

// IsSnapshotFormat reports whether Unmarshal reads the snapshots of a format.
func IsSnapshotFormat(format int) bool { return format == snapshotFormat || format == legacyFormat }

// Unmarshal reads a snapshot whose format satisfies IsSnapshotFormat. It fails for damaged data.
func Unmarshal(b []byte) (*State, error) {
	s := new(State)
	err := json.Unmarshal(b, s)
	if s.Format == legacyFormat {
		s, err = unmarshalLegacy(b)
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

// forSnapshot returns a copy for a snapshot, without what it has in common with its definition in the
// configuration. Unmarshal restores that by sharing, so each definition is in memory only once, too.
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
