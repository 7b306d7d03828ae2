package config

import (
	"path/filepath"
	"strings"
)

// UnitWithSuffix returns a unit's name with its suffix.
func UnitWithSuffix(name string) string {
	switch filepath.Ext(name) {
	case ".service", ".mount", ".target", ".timer", ".socket", ".path", ".device", ".automount", ".swap", ".slice", ".scope":
		return name
	}
	return name + ".service"
}

// RunsUnit reports whether the resource runs a systemd unit, whose name may lack the suffix ".service". A bare word counts
// as the unit of that name, which is right unless a script has the name.
func (r *Resource) RunsUnit(unit string) bool {
	return UnitWithSuffix(strings.TrimPrefix(r.Agent, "systemd:")) == UnitWithSuffix(unit)
}
