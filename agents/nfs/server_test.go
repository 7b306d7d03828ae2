package nfs

import (
	"os"
	"testing"
)

func TestStopWithUnusableThreadsFile(t *testing.T) {
	a := newAgent(t)
	must(t, a.stopNFSD(t.Context(), server{})) // without its file system, nfsd has never been started
	must(t, os.MkdirAll(a.path(threadsFile), 0o755))
	wantError(t, a.stopNFSD(t.Context(), server{}), "stop nfsd")
}
