package layout

import (
	"regexp"
	"slices"
	"testing"
)

// otherWriters says why some files and folders create files without package nodefile.
var otherWriters = map[string][]string{
	"it is the package itself": {
		"internal/nodefile",
	},
	"the cluster's log is a database, and each heartbeat overwrites the lease in place": {
		"membership/store",
	},
	"the history is only appended to": {
		"control/server/journalfile.go",
	},
	"it writes settings of the kernel": {
		"agents/drbd/helper.go", "agents/internal/realserver/settings.go", "agents/ipvs/director/ipvs/delay.go",
		"agents/nfs/exports.go", "agents/nfs/host.go", "agents/nfs/kernel.go", "agents/nfs/server.go", "resources/gate.go",
	},
	"it opens a lock, which must stay the same file": {
		"agents/drbd/lock.go", "agents/internal/realserver/state.go", "cmd/haven/internal/supervisor",
		"control/server/listen.go",
	},
	"it opens the log of a program": {
		"agents/executable/runner.go", "resources/scope.go",
	},
	"it tests whether a disk accepts writes": {
		"agents/filesystem/iocheck.go", "internal/disk/probe.go",
	},
	"it changes the files of a database server": {
		"agents/database/internal/datadir", "agents/database/postgresql/archive.go",
		"agents/database/postgresql/internal/pguser", "agents/database/postgresql/rewind.go", "agents/database/settings.go",
		"internal/fileproxy",
	},
	"it sets aside a file that is not Haven's": {
		"agents/drbd/volume/perform.go", "agents/nfs/image.go",
	},
	"it must not replace a file that exists, and locks or syncs its own": {
		"cmd/haven/internal/setup", "config/key/file.go",
	},
	"it copies the files of a service, with their owners and labels": {
		"readiness/internal/servicefiles/apply.go",
	},
	"it writes a file for the operator": {
		"cmd/haven/internal/configure/draft.go", "cmd/haven/internal/doctor",
	},
	"it writes inside the sandbox of a rehearsal": {
		"readiness/internal/sandbox", "readiness/rehearsal/hosts.go",
	},
}

var (
	createsFile      = regexp.MustCompile(`\bos\.(Create|CreateTemp|Rename|WriteFile)\(|\bO_CREATE?\b`)
	writesToProc     = regexp.MustCompile(`\bos\.WriteFile\("/proc/`)
	volatileForState = regexp.MustCompile(`nodefile\.Volatile\(.*[sS]tateDir`)
)

// Code of its own would decide anew whether a record outlasts a power cut, and what a damaged one means.
func TestListedWritersBesideNodefile(t *testing.T) {
	var excepted []string
	for _, paths := range otherWriters {
		excepted = append(excepted, paths...)
	}
	unused := slices.Clone(excepted)
	for _, f := range productFiles(t) {
		if volatileForState.Match(f.text) {
			t.Errorf("%s has a volatile file in the state directory: use nodefile.Durable, or the run directory", f.path)
		}
		if !createsFile.Match(writesToProc.ReplaceAll(f.text, nil)) {
			continue
		}
		if !withinAny(f.path, excepted) {
			t.Errorf("%s creates a file: use package nodefile, or add a reason to otherWriters if the file is no record", f.path)
		}
		unused = slices.DeleteFunc(unused, func(path string) bool { return within(f.path, path) })
	}
	for _, path := range unused {
		t.Errorf("%s creates no file: remove it from otherWriters", path)
	}
}
