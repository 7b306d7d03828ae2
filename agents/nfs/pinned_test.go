package nfs

import (
	"testing"

	"haven/test/repository/pinned"
)

// The next daemon reads these files, and the next owner those on the volume.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"server": server{}, "clients": clients{}, "host": host{}})
	pinned.Lines(t, "files.txt", []string{imageName, formatFile, nameFile, leaseFile, clientsFile, trackerDir, statdDir, "fsid " + fsid("/srv/nfs")})
}
