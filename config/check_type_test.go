package config

import (
	"slices"
	"strconv"
	"testing"

	"haven/test/repository/pinned"
)

func TestListedCheckTypesHaveOneRow(t *testing.T) {
	var rows []string
	for _, r := range checkTypeRows {
		rows = append(rows, strconv.Quote(string(r.name)))
	}
	slices.Sort(rows)
	constants := slices.Sorted(slices.Values(pinned.Constants(t, "CheckType")))
	if !slices.Equal(rows, constants) {
		t.Errorf("checkTypeRows has the types\n%s\nbut the constants are\n%s", rows, constants)
	}
}

func TestListedCheckTypesAreComplete(t *testing.T) {
	for _, r := range checkTypeRows {
		has := r.name.HasKey
		hasAll := func(keys []string) bool { return !slices.ContainsFunc(keys, func(k string) bool { return !has(k) }) }
		for fault, isPresent := range map[string]bool{
			"lists no keys":                             r.keys == nil,
			"has a protocol other than tcp and udp":     !slices.Contains([]string{"", "tcp", "udp"}, r.protocol),
			"goes to a port, but has no protocol":       r.protocol == "" && (r.port != 0 || hasAll(portKeys)),
			"has a protocol, but lacks portKeys":        r.protocol != "" && !hasAll(portKeys),
			"speaks a known protocol, but has no port":  r.port == 0 && (has("login") || has("verify")),
			"uses TLS, but lacks tlsKeys":               (r.isImplicitTLS || slices.ContainsFunc(tlsKeys, has)) && !hasAll(tlsKeys),
			"has a password, but lacks loginKeys":       (has("password") || has("password_file")) && !hasAll(loginKeys),
			"describes a request, but lacks queryKeys":  r.request != "" && !hasAll(queryKeys),
			"inspects the node, but goes to an address": r.inspectsNode && has("address"),
		} {
			if isPresent {
				t.Errorf("the row of %s %s", r.name, fault)
			}
		}
	}
}

// CheckKeysOfRows returns the keys that the rows of the types list, for the external tests.
func CheckKeysOfRows() []string {
	keys := slices.Clone(commonCheckKeys)
	for _, r := range checkTypeRows {
		keys = append(keys, slices.Concat(r.keys...)...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
