package ocf

import (
	"context"
	"slices"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

func TestDisksOfAVolumeGroup(t *testing.T) {
	tr := tree(t, "heartbeat:LVM-activate")
	a := find(t, tr, "ocf:heartbeat:LVM-activate").(agents.DiskUser)
	calls := 0
	listing := "  root /dev/sda2\n       /dev/sdz\n  san  /dev/mapper/mpatha\n  san  [unknown]\n  san  /dev/sdc\n"
	c := &agents.Call{
		Resource: config.Resource{Params: map[string]string{"vgname": "san"}},
		Runner: &fakeRunner{func(context.Context, process.Command) (process.Output, error) {
			calls++
			return process.Output{Stdout: listing}, nil
		}},
	}
	want := []string{"/dev/mapper/mpatha", "/dev/sdc"}
	check := func(wantCalls int) {
		t.Helper()
		if got, err := a.Disks(t.Context(), c); err != nil || !slices.Equal(got, want) || calls != wantCalls {
			t.Errorf("%v, %v after %d calls of LVM", got, err, calls)
		}
	}
	check(1)
	check(1)

	t.Log("disks that LVM no longer finds stay watched")
	tr.physicalVolumes.Store("san", physicalVolumes{paths: want})
	listing = ""
	check(2)
}
