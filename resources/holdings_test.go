package resources_test

import (
	"os"
	"path/filepath"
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

func TestHoldingsOfANewerFormatAreIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := resources.SaveHolding(dir, "this-boot", protocol.Holding{Group: "web"}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "holdings", "web+holding.json")
	if err := os.WriteFile(path, []byte(`{"format":99,"boot":"this-boot"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := resources.LoadHoldings(dir, "this-boot"); got != nil {
		t.Errorf("got %+v, want no holdings", got)
	}
}
