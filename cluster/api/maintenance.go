package api

import "cmp"

func undoMaintenance(o *Order) string {
	if o.Group != "" {
		return "haven resource maintenance " + o.Group + " off"
	}
	return "haven node ready " + cmp.Or(o.Node, "--all")
}
