package drbd

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/internal/diag"
)

var _ agents.Confined = (*Agent)(nil)

// Footprint lists the devices if no write of this Primary completes once its peer is Primary. docs/how-to/drbd.md
// has the proof.
func (a *Agent) Footprint(ctx context.Context, c *agents.Call) (agents.Footprint, error) {
	var footprint agents.Footprint
	k := a.kernel(c)
	active, err := k.activeConf(ctx)
	if err != nil {
		return footprint, err
	}
	conf, err := k.Conf(ctx)
	if err != nil {
		return footprint, err
	}
	for _, r := range active.Resources {
		if !covers(c.Resource, r.Name) {
			continue
		}
		if err := checkFreezes(r.body); err != nil {
			return footprint, diag.Errorf("%s %w", diag.Own(r.Name), err)
		}
		// The kernel knows no handlers: drbdadm reads the handlers from the file at each call.
		file, _ := conf.Resource(r.Name)
		if p, found := k.resourceObstacle(&file); found {
			return footprint, diag.New(p.Headline)
		}
		if !asksHaven(&file) && !k.suppliesHandler(r.Name) {
			return footprint, diag.Errorf("the fence-peer handler of %s is not haven drbd fence-peer", diag.Own(r.Name))
		}
		_, minors := parseDevices(findAll(r.body, "device"))
		for _, minor := range minors {
			footprint.Fences = append(footprint.Fences, "drbd"+strconv.Itoa(minor))
		}
	}
	if len(footprint.Fences) == 0 {
		return footprint, diag.New("it is not up")
	}
	return footprint, nil
}

// checkFreezes checks a resource as drbdsetup shows it, which leaves out defaults. The fencing policy belongs to each
// volume in DRBD 8, and to the connection in DRBD 9.
func checkFreezes(body []statement) error {
	has := func(key string, values ...string) bool {
		return slices.ContainsFunc(findAll(body, key), func(s statement) bool { return slices.Contains(values, s.word(1)) })
	}
	connections := len(findAll(body, "connection"))
	policies := connections
	if connections == 0 {
		policies = len(findAll(body, "device"))
	}
	switch {
	case connections > 1:
		return diag.New("has more than one peer")
	case has("protocol", "A", "B"):
		return diag.New("does not run with protocol C")
	case has("allow-two-primaries", "", "yes"):
		return diag.New("runs with allow-two-primaries")
	case len(findAll(body, "fencing")) < policies, has("fencing", "dont-care", "resource-only"):
		return diag.New("does not run with fencing resource-and-stonith")
	}
	return nil
}

// asksHaven reports whether the fence-peer handler is Haven's and nothing more. A wrapper may answer without asking
// Haven.
func asksHaven(r *ConfResource) bool {
	program, args, _ := strings.Cut(r.fencePeerHandler(), " ")
	return filepath.Base(program) == "haven" && slices.Equal(strings.Fields(args), []string{"drbd", "fence-peer"})
}
