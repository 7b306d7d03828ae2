package resources_test

import (
	"reflect"
	"testing"

	"haven/cluster/protocol"
	"haven/config"
	"haven/resources"
)

func TestHoldingsLastForOneBoot(t *testing.T) {
	dir := t.TempDir()
	def := &config.Group{Name: "web", Resources: []config.Resource{{Name: "app", Agent: "systemd"}}}
	want := []protocol.Holding{{Group: "old"}, {Group: "web", Definition: def}}
	for _, holding := range []protocol.Holding{{Group: "old", Definition: def}, want[0], want[1]} {
		if err := resources.SaveHolding(dir, "this-boot", holding); err != nil {
			t.Fatal(err)
		}
	}
	if got := resources.LoadHoldings(dir, "this-boot"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := resources.LoadHoldings(dir, "next-boot"); got != nil {
		t.Errorf("after a reboot: %+v", got)
	}
	resources.ForgetGroup(dir, "old")
	if got := resources.LoadHoldings(dir, "this-boot"); !reflect.DeepEqual(got, want[1:]) {
		t.Errorf("after ForgetGroup: %+v", got)
	}
}
