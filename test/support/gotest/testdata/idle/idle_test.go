package idle

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestPriorityIsIdle(t *testing.T) {
	attributes, err := unix.SchedGetAttr(0, 0)
	if err != nil || attributes.Policy != unix.SCHED_IDLE {
		t.Errorf("the scheduling attributes are %+v: %v", attributes, err)
	}
}
