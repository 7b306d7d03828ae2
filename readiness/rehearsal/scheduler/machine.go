package scheduler

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"haven/config"
	"haven/internal/nodefile"
	"haven/internal/version"
	"haven/membership"
	"haven/membership/peers"
	"haven/readiness/internal/sandbox"
	"haven/readiness/internal/servicefiles"
)

// packageDatabases change with each installation.
var packageDatabases = []string{
	"/var/lib/dpkg/status", "/var/lib/rpm/rpmdb.sqlite", "/var/lib/rpm/Packages", "/var/lib/rpm/Packages.db", "/lib/apk/db/installed",
}

// commonFiles are what any service may depend on: the local units and scripts, and the users.
var commonFiles = []string{"/etc/systemd/system", "/etc/init.d", "/etc/passwd", "/etc/group"}

// systemState has the stamps of what does not belong to one group.
type systemState struct {
	// platform changes with the packages, with the sysctls that decide what a service may bind, and with Haven's version,
	// since the agents are part of it.
	platform string
	// common changes with commonFiles. It stands in for the footprint of a group that has none.
	common string
}

func systemStamp() systemState {
	return systemState{
		platform: digest(servicefiles.Set{}.Stamp(packageDatabases...), sandbox.Sysctls(), version.Number()),
		common:   servicefiles.Set{}.Stamp(commonFiles...),
	}
}

// machineID distinguishes this machine from a machine with a copy of its disk, on which nothing has been tried.
func machineID(node string) string { return node + " " + membership.Hardware(config.Node{}).UUID }

func digest(values ...any) string {
	sum := sha256.Sum256([]byte(peers.JSON(values)))
	return fmt.Sprintf("%x", sum[:16])
}

// store is a directory with a record for each definition of a group. A file that is lost or damaged only costs a
// rehearsal, so none is synced.
type store string

func (dir store) file(line string) nodefile.File {
	return nodefile.Volatile(filepath.Join(string(dir), line)).WithDir(0o700)
}

// load returns the record of a definition, or an empty one.
func (dir store) load(machine, line string) record {
	r, err := dir.file(line).ReadJSON[record]()
	if err != nil || r.Machine != machine || r.Line != line || !r.Trial.isWellFormed() {
		return record{Machine: machine, Line: line}
	}
	return r
}

// save writes a record. If the write fails, save removes the previous record, which may no longer be true.
func (dir store) save(r record) error {
	err := dir.file(r.Line).WriteJSON(r)
	if err != nil {
		_ = dir.file(r.Line).Remove()
	}
	return err
}

// keepOnly removes the records of all other definitions.
func (dir store) keepOnly(lines map[string]bool) {
	files, _ := os.ReadDir(string(dir)) // the directory may not exist yet
	for _, f := range files {
		if !lines[f.Name()] {
			_ = dir.file(f.Name()).Remove()
		}
	}
}
