package coordinator

import (
	"reflect"
	"testing"
)

// sharedWithSandbox names the fields through which a sandbox reaches the memory of the live coordinator, with the reason
// why a prediction changes nothing there. A name covers the fields below it.
var sharedWithSandbox = map[string]string{
	"consensus": "only read; WithState replaces it",
	"log":       "only read; WithState replaces it",
	"local":     "only asked whether this node has survived fencing",
	"views":     "not used by the rules",
	"predictor": "not used by the rules",

	"assumption.actual": "is meant to be the live coordinator",

	"lease":  "only Heartbeat and the answers change it",
	"timing": "only Heartbeat changes it",
	"seen":   "only UpdatePresence changes it",

	"agenda":         onlyActions,
	"batch":          onlyActions,
	"proposed":       onlyActions,
	"returned":       onlyActions,
	"released":       onlyActions,
	"losingReplicas": onlyActions,
	"dryRuns":        onlyActions,
	"restarts":       onlyActions,
	"timedMoves":     onlyActions,
	"stalledMoves":   onlyActions,
	"hangs":          onlyActions,
	"power":          onlyActions,

	"placer.grantTimes": onlyActions,
	"placer.retries":    onlyActions,
	"placer.samplings":  onlyActions,
	"placer.ready":      onlyActions,
	"placer.suspected":  onlyActions,
	"placer.noResult":   onlyActions,
	"placer.recovered":  onlyActions,
	"placer.flipped":    onlyActions,
	"placer.changed":    onlyActions,
	"placer.soft":       onlyActions,
	"placer.firstSeen":  onlyActions,
	"placer.newGroups":  onlyActions,
	"placer.elections":  onlyActions,
	"placer.redefined":  onlyActions,
	"placer.planner":    "scratch memory, which each placement fills anew",
	"placer.described":  "scratch memory, which each placement fills anew",
}

const onlyActions = "only actions change it, and a sandbox asks predicates"

// A sandbox begins as a shallow copy. A new field with a map, slice or pointer would let a prediction change a decision,
// unless copyWithout replaces it or somebody has made sure that no prediction writes to it.
func TestSandboxCopiesOrSharesEveryField(t *testing.T) {
	f := &fixture{t: t}
	f.start(defaultConfig())
	fillReferences(reflect.ValueOf(f.Coordinator).Elem())
	f.actual = f.Coordinator
	sandbox := f.copyWithout("n2")

	shared := map[string]bool{}
	findShared("", reflect.ValueOf(f.Coordinator).Elem(), reflect.ValueOf(sandbox).Elem(), shared)
	for name := range shared {
		if sharedWithSandbox[name] == "" {
			t.Errorf("a sandbox shares the field %s with the coordinator: replace it in copyWithout, or list it in sharedWithSandbox", name)
		}
	}
	for name := range sharedWithSandbox {
		if !shared[name] {
			t.Errorf("sharedWithSandbox lists %s, which is not shared", name)
		}
	}
}

// fillReferences gives each nil map or pointer, and each empty slice, its own memory, so that sharing shows. v must be
// addressable.
func fillReferences(v reflect.Value) {
	settable := reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	switch {
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fillReferences(field)
		}
	case v.Kind() == reflect.Map && v.IsNil():
		settable.Set(reflect.MakeMap(v.Type()))
	case v.Kind() == reflect.Slice && v.Len() == 0:
		settable.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case v.Kind() == reflect.Pointer && v.IsNil():
		settable.Set(reflect.New(v.Type().Elem()))
	}
}

// findShared adds to shared the names of the fields that refer to the same memory in both values. Below a name in
// sharedWithSandbox, it adds that name.
func findShared(name string, live, copied reflect.Value, shared map[string]bool) {
	switch live.Kind() {
	case reflect.Struct:
		for i := range live.NumField() {
			findShared(nameOfField(name, live.Type().Field(i).Name), live.Field(i), copied.Field(i), shared)
		}
	case reflect.Map, reflect.Slice, reflect.Pointer, reflect.Func, reflect.Chan:
		if live.Pointer() == copied.Pointer() {
			shared[name] = true
		}
	case reflect.Interface:
		if live.Equal(copied) {
			shared[name] = true
		}
	}
}

func nameOfField(parent, field string) string {
	switch {
	case parent == "":
		return field
	case sharedWithSandbox[parent] != "":
		return parent
	}
	return parent + "." + field
}
