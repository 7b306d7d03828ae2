package resources

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestAnotherShortageIsAnotherProblem(t *testing.T) {
	var m Manager
	if m.shortageProblem(unix.ENOSPC).Key() == m.shortageProblem(unix.ENOMEM).Key() {
		t.Error("a lack of space and a lack of memory have one key")
	}
}
