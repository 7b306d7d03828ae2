package agents_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"haven/agents"
	"haven/config"
)

func TestADeviceIsFencedIfAllBelowItIs(t *testing.T) {
	sys := t.TempDir()
	dirs := []string{
		"devices/sdb/sdb1/partition", "devices/sdc/sdc1/partition", "class/block/drbd0/slaves/sdd",
		"class/block/dm-0/slaves/sdb1", "class/block/dm-1/slaves/dm-0", "class/block/dm-1/slaves/drbd0",
		"class/block/dm-2/slaves/sdb1", "class/block/dm-2/slaves/sdc1",
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(sys, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, partition := range []string{"sdb/sdb1", "sdc/sdc1"} {
		if err := os.Symlink("../../devices/"+partition, filepath.Join(sys, "class/block", filepath.Base(partition))); err != nil {
			t.Fatal(err)
		}
	}

	for device, want := range map[string]bool{
		"sdb": true, "sdb1": true, "drbd0": true, "dm-0": true, "dm-1": true,
		"sdc1": false, "dm-2": false, "sdd": false, "loop0": false,
	} {
		registry := agents.NewRegistry(agents.Options{Natives: []agents.Agent{
			footprintAgent{name: "reserve", footprint: agents.Footprint{Fences: []string{"sdb", "drbd0"}}},
			footprintAgent{name: "mount", footprint: agents.Footprint{Uses: []string{device}}},
		}})
		call := &agents.Call{Resource: config.Resource{Agent: "reserve"}, Later: []config.Resource{{Agent: "mount"}}}
		err := agents.CheckSelfFencing(t.Context(), registry, call, sys)
		if _, unfenced := errors.AsType[*agents.UnfencedError](err); unfenced == want || want && err != nil {
			t.Errorf("%s: %v; want it to be fenced: %v", device, err, want)
		}
	}
}

// footprintAgent is a built-in agent that has only a name and a footprint.
type footprintAgent struct {
	agents.Agent
	name      string
	footprint agents.Footprint
	err       error
}

func (a footprintAgent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{Name: a.name}
}

func (a footprintAgent) Footprint(context.Context, *agents.Call) (agents.Footprint, error) {
	return a.footprint, a.err
}

func TestAnUnfencedDiskIsFoundBehindAService(t *testing.T) {
	registry := agents.NewRegistry(agents.Options{Natives: []agents.Agent{
		footprintAgent{name: "reserve", footprint: agents.Footprint{Fences: []string{"sdb"}}},
		footprintAgent{name: "unknown", err: errors.New("no answer")},
		footprintAgent{name: "service", err: agents.ErrUnconfined},
		footprintAgent{name: "first", footprint: agents.Footprint{Uses: []string{"sdb"}}},
		footprintAgent{name: "second", footprint: agents.Footprint{Uses: []string{"sdc"}}},
	}})
	reserve := config.Resource{Name: "reserve", Agent: "reserve", Exclusive: true, SelfFencing: true}
	unknown := config.Resource{Name: "unknown", Agent: "unknown", Exclusive: true, SelfFencing: true}
	service := config.Resource{Name: "service", Agent: "service"}
	first := config.Resource{Name: "first", Agent: "first", Exclusive: true}
	second := config.Resource{Name: "second", Agent: "second", Exclusive: true}
	for name, c := range map[string]struct {
		line     []config.Resource
		unfenced string
	}{
		"all disks are reserved":           {[]config.Resource{reserve, service, first}, ""},
		"a second disk is not":             {[]config.Resource{reserve, first, service, second}, "second"},
		"the fenced devices are not known": {[]config.Resource{unknown, second}, ""},
	} {
		err := agents.CheckSelfFencing(t.Context(), registry, &agents.Call{Resource: c.line[0], Later: c.line[1:]}, t.TempDir())
		got := ""
		if unfenced, ok := errors.AsType[*agents.UnfencedError](err); ok {
			got = unfenced.Resource
		}
		if err == nil || got != c.unfenced {
			t.Errorf("%s: %v; want the unfenced resource %q", name, err, c.unfenced)
		}
	}
}
