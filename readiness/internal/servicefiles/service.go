package servicefiles

import (
	"cmp"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/config/services"
)

// Service is a resource that runs a program: a unit, a script, an outside agent or a command.
type Service struct {
	ID         config.ResourceID
	Unit       string // the name of the service as a systemd unit, with its suffix; empty for a command
	Parameters string // its command line, arguments and parameters, one on each line
	HasStorage bool   // the group mounts a file system before the service starts
}

// serviceOf returns the service of a resource, if it has one. Storage and replicated databases have no service: their
// configuration describes the node.
func serviceOf(group string, r *config.Resource) (Service, bool) {
	runsProgram := r.Provides == config.ProvidesAnything || r.Provides == config.ProvidesInterfaces
	described := r.Describe()
	if !runsProgram || r.Address || r.Exclusive || r.Replicated || described.Database {
		return Service{}, false
	}
	words := slices.Concat(r.Args, slices.Sorted(maps.Values(r.Params)))
	s := Service{ID: r.IDIn(group), Parameters: strings.Join(words, "\n")}
	if described.Command == "" {
		s.Unit = config.UnitWithSuffix(path.Base(services.Name(r.Agent)))
	}
	return s, true
}

// localUnitDir has the units and drop-ins of the administrator.
const localUnitDir = "/etc/systemd/system"

// unitDirs are the directories of unit files, by precedence; see systemd.unit(5).
var unitDirs = []string{localUnitDir, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// instancePart matches what tells the name of a unit from that of its template.
var instancePart = regexp.MustCompile(`@.*\.`)

// unitNames returns the names of the files that may define the service: its unit, and the template of an instance.
func (s Service) unitNames() []string {
	if s.Unit == "" {
		return nil
	}
	return slices.Compact([]string{s.Unit, instancePart.ReplaceAllString(s.Unit, "@.")})
}

// localUnitFiles returns where an administrator would define or amend the service's unit.
func (s Service) localUnitFiles() (paths []string) {
	for _, name := range s.unitNames() {
		paths = append(paths, path.Join(localUnitDir, name), path.Join(localUnitDir, name+".d"))
	}
	return paths
}

// unitFile returns the file of the service's unit in the tree below root, or "".
func (s Service) unitFile(root string) string {
	for _, name := range s.unitNames() {
		for _, dir := range unitDirs {
			if _, err := os.Lstat(path.Join(root, dir, name)); err == nil {
				return path.Join(dir, name)
			}
		}
	}
	return ""
}

// productNames has the usual exceptions to the custom of conventionalFiles.
var productNames = map[string]string{"named": "bind", "bind9": "bind", "smbd": "samba", "smb": "samba"}

// conventionalFiles returns where a service with this unit's name would by custom have its configuration.
func (s Service) conventionalFiles() []string {
	name, isService := strings.CutSuffix(s.Unit, ".service")
	if !isService {
		return nil
	}
	name, _, _ = strings.Cut(name, "@")
	dir := "/etc/" + cmp.Or(productNames[name], name)
	return []string{dir, "/etc/" + name, "/etc/" + name + ".conf", "/etc/" + name + ".d", "/etc/default/" + name, "/etc/sysconfig/" + name}
}
