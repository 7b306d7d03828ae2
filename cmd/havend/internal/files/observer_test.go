package files

import (
	"fmt"
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/cmd/havend/internal/view"
	"haven/config"
	"haven/resources/servicefiles"
	"haven/resources/servicefiles/access"
)

var shop = servicefiles.Service{ID: config.ResourceID{Group: "web", Name: "shop"}}

func TestObservationsOutlastTheDaemonAndReadsEndWithTheOwnership(t *testing.T) {
	options := Options{StateDir: t.TempDir(), View: view.New("n1")}
	options.View.SetStatus(&api.Status{Quorum: true})
	previous := newObserver(options)
	for _, e := range []access.Event{{Path: "/etc/shop"}, {Path: "/etc/passwd"}, {Path: "/opt/state", Written: true}, {Path: "/opt/state"}} {
		previous.add(keyOf(shop), e)
	}
	previous.save()

	o := newObserver(options)
	o.load()
	o.services = map[string]observedService{"shop": {key: keyOf(shop), group: "renamed"}}
	for _, step := range []struct {
		owned map[string]string
		want  string
	}{{map[string]string{"renamed": "running"}, "[/etc/shop] [/opt/state]"}, {nil, "[] [/opt/state]"}} {
		o.forget(step.owned)
		if got := fmt.Sprint(o.usedBy([]servicefiles.Service{shop})); got != step.want {
			t.Errorf("as the owner of %v: got %s, want %s", step.owned, got, step.want)
		}
	}
}

func TestServedDocumentsLeaveRoomForWritesAndConfiguration(t *testing.T) {
	o := newObserver(Options{})
	for i := range 2 * maxObserved {
		o.add(keyOf(shop), access.Event{Path: fmt.Sprint("/srv/www/", i)})
	}
	o.add(keyOf(shop), access.Event{Path: "/srv/upload", Written: true})
	o.add(keyOf(shop), access.Event{Path: "/etc/shop"})
	read, written := o.usedBy([]servicefiles.Service{shop})
	if len(read) != maxObserved+1 || !slices.Contains(read, "/etc/shop") || len(written) != 1 {
		t.Errorf("kept %d reads, and the writes %q", len(read), written)
	}
}
