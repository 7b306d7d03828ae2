package haventoml

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/config/redact"
)

func asServiceCheck(c *config.ResourceCheck, name string) *config.ServiceCheck {
	return &config.ServiceCheck{Name: name, HealthCheck: c.HealthCheck, Subject: c.Subject}
}

// DescribeCheck formats a resource's check as in a haven.toml, without its secrets. c may be nil.
func DescribeCheck(c *config.ResourceCheck) string { return redact.Text(formatResourceCheck(c)) }

func formatResourceCheck(c *config.ResourceCheck) string {
	if c == nil {
		return ""
	}
	return serviceCheckSettings(asServiceCheck(c, ""), config.DefaultResourceCheck).inline()
}

const resourceCheckExample = `use check = { type = "http", path = "/" }`

const shellCheckExample = `use check = { type = "exec", command = ["/bin/sh", "-c", "COMMAND"], user = "root" }`

// resourceCheck reads the check of a resource: a table with the keys of [checks.NAME], or only a type.
func (t table) resourceCheck(r *config.Resource) {
	if !t.has("check") {
		return
	}
	nested := table{reader: t.reader, path: slices.Concat(t.path, []string{"check"})}
	switch v := t.values["check"].(type) {
	case map[string]any:
		nested.values = v
	case string:
		if kind := config.CheckType(v); !slices.Contains(config.CheckTypes, kind) && !slices.Contains(config.NodeCheckTypes, kind) {
			t.fail(t.at("check"), fmt.Sprintf("the check of resource %q is not a valid check type", r.Name),
				resourceCheckExample+", or "+shellCheckExample)
			return
		}
		nested.values = map[string]any{"type": v}
	default:
		t.failType("check", v, "the name of a type or a table", resourceCheckExample)
		return
	}
	for _, key := range []string{"everywhere", "nodes"} {
		if nested.has(key) {
			t.fail(nested.at(key),
				fmt.Sprintf("the check of resource %q has %s, but runs only where the resource runs", r.Name, key),
				"remove it; to run the service on all nodes, set everywhere = true beside check")
			return
		}
	}
	before := len(t.errs)
	s := nested.serviceCheck(r.Name, config.DefaultResourceCheck)
	if len(t.errs) == before { // an invalid key must not also count as missing
		r.Check = &config.ResourceCheck{HealthCheck: s.HealthCheck, Subject: s.Subject}
	}
}

// validateResourceCheck validates the check of a resource.
func (v *validator) validateResourceCheck(r *config.Resource) {
	if r.Check != nil && r.Check.Type == config.CheckReplica {
		v.fail(v.at("resources", r.Name, "check"),
			fmt.Sprintf("the check of resource %q has the type replica, which can be used only for a whole group", r.Name),
			fmt.Sprintf("use reads = %q in the group", r.Check.Subject))
	} else if r.Check != nil {
		v.validateServiceCheck(asServiceCheck(r.Check, r.Name), v.below("resources", r.Name, "check"))
	}
}

func diffResourceCheck(a, b *config.Resource) []string {
	switch {
	case a.Check != nil && b.Check != nil:
		return addPrefix("check: ", diffServiceCheck(asServiceCheck(a.Check, ""), asServiceCheck(b.Check, "")))
	case b.Check != nil:
		return []string{"check added: " + string(b.Check.Type)}
	case a.Check != nil:
		return []string{"check removed"}
	}
	return nil
}
