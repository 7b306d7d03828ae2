package haventoml

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/tomltext"
)

// subjectKey returns the key that holds the Subject of a check of the given type.
func subjectKey(kind config.CheckType) row[config.ServiceCheck] {
	return custom[config.ServiceCheck]{name: string(kind), format: func(s *config.ServiceCheck) string {
		if s.Type == kind && s.Subject != "" {
			return tomltext.Quote(s.Subject)
		}
		return ""
	}}
}

func formatNeeds(needs []config.Need) string {
	texts := make([]string, len(needs))
	for i, n := range needs {
		texts[i] = formatReference("check", n.Check, n.Weight, n.Strict)
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// formatReference writes an entry that table.references reads.
func formatReference(noun, name string, weight int, strict bool) string {
	all := settings{{noun, tomltext.Quote(name)}}
	if weight != 0 {
		all = append(all, setting{"weight", fmt.Sprint(weight)})
	}
	if strict {
		all = append(all, setting{"strict", "true"})
	}
	if len(all) == 1 {
		return tomltext.Quote(name)
	}
	return all.inline()
}

const serviceCheckExample = `add [checks.%s] with type = "http" and port = 80 below it`

// readChecks reads all [checks.NAME].
func (f *fileReader) readChecks() []config.ServiceCheck {
	t, ok := f.subtable("checks", fmt.Sprintf(serviceCheckExample, "NAME"))
	if !ok {
		return nil
	}
	var all []config.ServiceCheck
	for _, name := range t.keys() {
		nested, ok := t.subtable(name, fmt.Sprintf(serviceCheckExample, tomltext.QuoteKey(name)))
		if !ok {
			// The error is already reported. Keep the check, so that groups may need it.
			all = append(all, config.ServiceCheck{Name: name, HealthCheck: config.DefaultCheck(config.CheckOn)})
			continue
		}
		if nested.has("everywhere") {
			nested.fail(nested.at("everywhere"), fmt.Sprintf("check %q has everywhere, which is a key of a resource", name),
				"put the unit into the group's line instead of needs, and give it a [resources.UNIT] with everywhere = true and check = { … }")
			all = append(all, config.ServiceCheck{Name: name, HealthCheck: config.DefaultCheck(config.CheckOn)})
			continue
		}
		before := len(f.errs)
		s := nested.serviceCheck(name, config.DefaultCheck)
		if len(f.errs) > before { // an invalid key must not also count as missing
			f.suppressed[missingKeyMessage(&s, "port")] = true
			f.suppressed[missingKeyMessage(&s, string(s.Type))] = true
		}
		all = append(all, s)
	}
	// The same goes for a name with unquoted dots.
	for _, name := range f.intended["checks"] {
		all = append(all, config.ServiceCheck{Name: name, HealthCheck: config.DefaultCheck(config.CheckOn)})
	}
	return all
}

// impliedCheckType returns the default type of a check with the given keys: process = "haproxy" is a check of type process.
func impliedCheckType(has func(key string) bool) config.CheckType {
	for _, kind := range config.NodeCheckTypes {
		if has(string(kind)) {
			return kind
		}
	}
	return config.CheckTCP
}

// serviceCheckSettings returns the keys of a check that differ from their defaults.
func serviceCheckSettings(s *config.ServiceCheck, defaults checkDefaults) settings {
	all := append(nonDefaultSettings(&s.HealthCheck, defaults), serviceCheckKeys.write(s)...)
	if len(all) > 1 && s.Type == impliedCheckType(func(key string) bool { return all.value(key) != "" }) {
		return all.without("type")
	}
	return all
}

// serviceCheck reads one [checks.NAME].
func (t table) serviceCheck(name string, defaults checkDefaults) config.ServiceCheck {
	t.allowKeys(slices.Concat(checkKeys.names(), serviceCheckKeys.names())...)
	check := t.check(defaults(impliedCheckType(t.has)), slices.Concat(config.CheckTypes, config.NodeCheckTypes), defaults)
	s := config.ServiceCheck{Name: name, HealthCheck: check, Line: t.doc.keyAt(t.path...).Line}
	serviceCheckKeys.fill(t, &s)
	for _, k := range config.NodeCheckTypes {
		key := string(k)
		switch {
		case !t.has(key):
		case k == s.Type:
			s.Subject = t.text(key, "", subjectExamples[k])
		default:
			t.fail(t.at(key), fmt.Sprintf("%s is not valid for the %s check %q", key, s.Type, name),
				fmt.Sprintf("use type = %q, or remove %s", key, key))
		}
	}
	return s
}

// needs reads the checks that a group needs.
func (t table) needs(key string) []config.Need {
	const example = `use needs = ["haproxy"], or needs = [{ check = "haproxy", weight = 5 }]`
	var all []config.Need
	for name, nested := range t.references(key, "check", "an entry of needs", example, "weight", "strict") {
		all = append(all, config.Need{Check: name, Weight: nested.weight(), Strict: nested.boolean("strict", false)})
	}
	return all
}
