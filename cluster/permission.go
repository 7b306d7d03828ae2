package cluster

import "strings"

// Permission names an action that a node must have confirmed by the coordinator right
// before it begins. Exactly one field is set.
type Permission struct {
	Start string // the group to start
	Fence string // the node to fence
}

// fenceMark comes before a node's name on the wire. No group's name can begin with it.
const fenceMark = "\x00"

// MarshalText writes the wire form. It never fails.
func (p Permission) MarshalText() ([]byte, error) {
	if p.Fence != "" {
		return []byte(fenceMark + p.Fence), nil
	}
	return []byte(p.Start), nil
}

// UnmarshalText reads the wire form. It never fails.
func (p *Permission) UnmarshalText(text []byte) error {
	*p = Permission{Start: string(text)}
	if node, ok := strings.CutPrefix(p.Start, fenceMark); ok {
		*p = Permission{Fence: node}
	}
	return nil
}
