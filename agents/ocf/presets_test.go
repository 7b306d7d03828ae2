package ocf

import (
	"regexp"
	"testing"

	"haven/internal/safefile"
	"haven/test/support/machine"
)

// Each of these parameters that is true makes every monitor call crm_resource.
func TestVirtualDomainSetsNoUtilization(t *testing.T) {
	const path = "/usr/lib/ocf/resource.d/heartbeat/VirtualDomain"
	machine.Need(t, path)
	text, err := safefile.Read(path, 1<<20)
	parameters := regexp.MustCompile(`<parameter name="(autoset_\w+)"`).FindAllSubmatch(text, -1)
	if err != nil || len(parameters) == 0 {
		t.Fatalf("%d parameters, %v", len(parameters), err)
	}
	for _, p := range parameters {
		if got := presets["heartbeat:VirtualDomain"][string(p[1])]; got != "false" {
			t.Errorf("%s is %q", p[1], got)
		}
	}
}
