package legacy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
)

// A cluster that was upgraded from 0.2.0 may still have a snapshot and entries of that version in its log. They must have
// exactly the effect that they had in 0.2.0, and State.Legacy marks the rules that differ.

// legacyFormat is the format of the entries and snapshots of 0.2.0.
const legacyFormat = 2

// convertExports turns the NFS exports of all resources in a JSON text into config.Resource.Items. It returns a damaged
// text as it is, for the caller's decoder to report.
func convertExports(text []byte) []byte {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // a float64 would round a boot number
	var tree any
	if err := decoder.Decode(&tree); err != nil {
		return text
	}
	replaceExports(tree)
	return mustMarshal(tree)
}

// replaceExports converts the exports in and below a decoded value. Many kinds of records contain resources.
func replaceExports(value any) {
	switch value := value.(type) {
	case []any:
		for _, member := range value {
			replaceExports(member)
		}
	case map[string]any:
		if items := exportItems(value["exports"]); items != nil {
			value["items"] = items
		}
		for _, member := range value {
			replaceExports(member)
		}
	}
}

// exportItems returns the word of each export in a decoded list. It returns nil for any other value: a group, a node or
// a parameter may be called exports too.
func exportItems(value any) (items []string) {
	var exports []struct {
		Directory        string
		Clients, Options []string
	}
	if err := json.Unmarshal(mustMarshal(value), &exports); err != nil {
		return nil
	}
	for _, e := range exports {
		if e.Directory == "" {
			return nil
		}
		item := "nfs::" + e.Directory + "::" + strings.Join(e.Clients, ",")
		if len(e.Options) > 0 {
			item += "::" + strings.Join(e.Options, ",")
		}
		items = append(items, item)
	}
	return items
}

// unmarshalLegacy decodes a snapshot of 0.2.0.
func unmarshalLegacy(text []byte) (*State, error) {
	s := &State{Legacy: true}
	if err := json.Unmarshal(convertExports(text), s); err != nil {
		return nil, err
	}
	completeLegacyConfig(&s.Config)
	if s.Pending != nil {
		completeLegacyConfig(&s.Pending.Config)
	}
	for _, g := range s.Groups {
		setImplied(g.Spec.Resources)
		setImplied(g.Granted)
	}
	return s, nil
}

// completeLegacyConfig sets what decisions now read. The agents' new traits come with the next apply; their zero
// values are safe.
func completeLegacyConfig(c *config.Cluster) {
	if len(c.Voters()) > 2 {
		c.TwoNode = "stop"
	}
	for _, g := range c.Groups {
		setImplied(g.Resources)
	}
}

// setImplied sets config.Resource.Implied. Without it, the next change of the line would restart its routes.
func setImplied(line []config.Resource) {
	related := config.Cluster{Groups: []config.Group{{Resources: slices.Clone(line)}}}
	related.Relate()
	for i, r := range related.Groups[0].Resources {
		line[i].Implied = r.Implied
	}
}

// completeLegacyRecord fills in the fields that 0.2.0 took from the state, just before the record is applied.
func completeLegacyRecord(s *State, record Record) {
	switch r := record.(type) {
	case *OrderRecord:
		if r.Order.Config != nil {
			completeLegacyConfig(r.Order.Config)
		}
	case *JoinRecord:
		if ns := s.Node(r.Node); ns.Boot == r.Boot {
			r.Watchdog = ns.Watchdog
		}
		for _, g := range s.OrderedGroups() {
			res, hasDatabase := g.Spec.Database()
			former := r.LegacyFormer[g.Spec.Name]
			if hasDatabase && !g.Removed && former != nil {
				r.Former = append(r.Former, shelve(res, *former))
			}
		}
	}
}

// clearNewFields clears what 0.2.0 did not track. Its log has no record that would end a failed start or confirm
// a promotion, so one from long ago could still be withdrawn.
func clearNewFields(s *State, notices []api.Notice) {
	for i := range notices {
		notices[i].Verb = "" // recordDroppedOrders compares them with those of 0.2.0
	}
	for _, g := range s.Groups {
		g.Started = 0
		g.FailedStarts = nil
		g.Database.Unconfirmed = false
		g.Database.Before = nil
	}
}
