package pguser

import (
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

// Without CAP_IPC_LOCK, a daemon that locks its memory ends when its heap grows on that thread.
func TestTheOwnersThreadMayOnlyLockMemory(t *testing.T) {
	machine.Require(t, machine.SecondUser)
	effective := func() [2]uint32 {
		var sets [2]unix.CapUserData
		if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
			t.Error(err)
		}
		return [2]uint32{sets[0].Effective, sets[1].Effective}
	}
	want := [2]uint32{effective()[0] & (1 << unix.CAP_IPC_LOCK), 0}
	if err := (User{"nobody", 65534, 65534}).RunAs(func() error {
		if got := effective(); got != want {
			t.Errorf("the thread has the capabilities %x, want %x", got, want)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
