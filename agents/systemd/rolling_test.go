package systemd

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

// The jobs of an instance end as the unit's start does.

func (c *fakeBus) QueueReload(_ context.Context, name string, done chan<- string) (uint32, error) {
	return c.queue(name, "start", done)
}

func (c *fakeBus) QueueRestart(_ context.Context, name string, done chan<- string) (uint32, error) {
	return c.queue(name, "start", done)
}

func TestOnlyASuccessfulReloadCounts(t *testing.T) {
	const started, later = time.Second, time.Minute
	for name, c := range map[string]struct {
		active, result string
		changed, want  time.Duration
	}{
		"never reloaded":  {"active", "success", started, 0},
		"reloaded":        {"active", "success", later, later},
		"still reloading": {"reloading", "success", later, 0},
		"reload failed":   {"active", "exit-code", later, 0},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			w.put(&unit{ID: web, Active: c.active, CanReload: true, ReloadResult: c.result, Started: started, Changed: c.changed})
			i, err := (&Units{Root: w.root, dial: w.dial}).Instance(t.Context(), "web")
			if err != nil || i.Reloaded != c.want {
				t.Errorf("%s: reloaded at %v, want %v; error: %v", name, i.Reloaded, c.want, err)
			}
		})
	}
}

func TestDefinitionHasTheTemplateAndTheEnvironment(t *testing.T) {
	properties := map[string]any{"Id": "app@shop.service", "EnvironmentFiles": [][]any{{"/etc/default/app", true}}}
	paths := definitionOf(parseState(properties))
	for _, want := range []string{"/etc/systemd/system/app@shop.service.d", "/etc/systemd/system/app@.service", "/etc/default/app"} {
		if !slices.Contains(paths, want) {
			t.Errorf("%s is missing from %v", want, paths)
		}
	}
}

func TestFailedJobOfAnInstanceIsAnError(t *testing.T) {
	for _, c := range []struct{ result, active, want string }{
		{"done", "active", ""},
		{"failed", "active", "keeps running as before"},
		{"failed", "failed", `its job ended with "failed"`},
		{"done", "inactive", "it is inactive afterwards"},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			end := func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, c.result, c.active) }
			w.put(&unit{ID: web, Active: "active", start: end})
			err := (&Units{Root: w.root, dial: w.dial}).ReloadInstance(t.Context(), "web", nil)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
