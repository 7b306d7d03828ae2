package daemon

import (
	"context"
	"errors"
	"slices"
	"testing"
)

// TestOrderOfParts: the parts start in this order and stop in reverse. listParts
// explains the order.
func TestOrderOfParts(t *testing.T) {
	order := []string{
		"last alerts",
		"subscribers",
		"agents' shutdown",
		"watchdog",
		"pings",
		"membership",
		"control socket",
		"hardware",
		"operations",
		"alerts",
		"databases",
		"secrets",
		"directors",
		"configuration of directors",
		"shortages",
		"installations",
		"carrier",
		"logs of services",
		"units",
		"needs",
		"hooks",
		"ports",
		"problems",
		"inhibitor",
		"order of the shutdown",
		"incidents",
		"resources",
		"fencing",
		"log",
		"lease",
		"configuration file",
		"survey", "rehearsals",
		"files", "instances",
		"machine", "key file",
		"connections",
		"history", "memory",
	}
	var want []string
	for _, name := range order {
		want = append(want, "start "+name)
	}
	for _, name := range slices.Backward(order) {
		want = append(want, "end "+name)
	}
	parts, events := recorded(listParts(new(node), new(executors), new(reports), new(services)))
	end, err := startParts(t.Context(), parts)
	if err != nil {
		t.Fatal(err)
	}
	end()
	if !slices.Equal(*events, want) {
		t.Errorf("got  %q\nwant %q", *events, want)
	}
}

// TestPartThatDoesNotStart: the earlier parts stop, and the later ones never start.
func TestPartThatDoesNotStart(t *testing.T) {
	parts, events := recorded([]part{{name: "a"}, {name: "b"}, {name: "c"}, {name: "d"}})
	broken := errors.New("the port is taken")
	parts[2].start = func(context.Context) (func(), error) { return nil, broken }
	if _, err := startParts(t.Context(), parts); !errors.Is(err, broken) {
		t.Error(err)
	}
	if want := []string{"start a", "start b", "end b", "end a"}; !slices.Equal(*events, want) {
		t.Errorf("got  %q\nwant %q", *events, want)
	}
}

// recorded replaces the parts with stubs that record their start and end. A stub adds an
// extra line if it ends before the shared context is cancelled.
func recorded(parts []part) ([]part, *[]string) {
	events := new([]string)
	for i, p := range parts {
		parts[i].start = func(ctx context.Context) (func(), error) {
			*events = append(*events, "start "+p.name)
			return func() {
				if ctx.Err() == nil {
					*events = append(*events, "the context goes on")
				}
				*events = append(*events, "end "+p.name)
			}, nil
		}
	}
	return parts, events
}
