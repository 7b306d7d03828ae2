package systemd

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"haven/internal/diag"
)

// Active returns nil if a unit of any type is active with its members, and otherwise an error that describes
// its state. A starting unit is not active. ".service" is added to a name without a type.
func (u *Units) Active(ctx context.Context, name string) error {
	if err := u.checkRunning(); err != nil {
		return err
	}
	if ext := filepath.Ext(name); !slices.Contains(resourceTypes, ext) && !slices.Contains(otherTypes, ext) {
		name += ".service"
	}
	a := &Agent{units: u, unit: name}
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return err
	}
	if s.isUp() {
		return a.checkMembers(ctx, t, s)
	}
	if reason := a.unusableReason(s); reason != "" {
		return diag.New(reason)
	}
	if s.Active == "failed" {
		if detailed, err := t.inspect(ctx, a.unit); err == nil && detailed.Active == "failed" {
			return diag.Errorf("%s", a.describeFailure(ctx, nil, a.unit+" is "+detailed.describe(), detailed, time.Time{}))
		}
	}
	return diag.Errorf("%s is %s", a.unit, diag.Own(s.describe()))
}
