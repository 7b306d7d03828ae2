package disk

import (
	"os"

	"haven/internal/process"
)

// proberName is the name of the child processes that access the disks.
const proberName = "haven-disk-test"

// The child processes of a Watcher and of a Writer.
var (
	probeHelper = process.Helper{Args: []string{proberName}}
	writeHelper = process.Helper{Args: []string{proberName, "write"}}
)

// init makes any program that contains this package act as one of those child processes.
func init() {
	probeHelper.ServeIfChild(func() { serveProbes(os.Stdin, os.Stdout) })
	writeHelper.ServeIfChild(func() { serveWrites(os.Stdin, os.Stdout) })
}
