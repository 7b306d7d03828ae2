package postgresql

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"haven/agents/database/postgresql/internal/pgconf"
)

// What Haven writes into a file, it reads back.
func FuzzSetting(f *testing.F) {
	for _, seed := range []string{"port = 5432 # x", `a='it''s \'so\''`, "include_dir 'conf.d'", "wal_keep_size=18446744073709551615TB", `\`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, value := pgconf.ParseLine(text)
		parseMegabytes(value)
		if name, value := pgconf.ParseLine(pgconf.FormatLine("a", text)); !strings.Contains(text, "\n") && (name != "a" || value != text) {
			t.Errorf("%q comes back as %q = %q", text, name, value)
		}
	})
}

func FuzzHBA(f *testing.F) {
	f.Add("local all postgres peer\nhost all,replication all 10.0.0.0 255.255.255.0 md5\nhostssl \"all\" haven fd00::/64 reject\nhost all all all\n")
	f.Fuzz(func(t *testing.T, text string) {
		rules := parseHBA(text)
		for _, from := range []netip.Addr{{}, netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")} {
			r, ok := firstRule(rules, "replication", account, from)
			if ok && ((r.kind == "local") == from.IsValid() || !slices.Contains(r.databases, "replication")) {
				t.Errorf("%+v decides about %s", r, from)
			}
		}
	})
}

// A history comes from another node.
func FuzzHistory(f *testing.F) {
	f.Add(uint32(3), "1\t0/3000158\tno recovery target specified\n\n# a comment\n2\t1/A0\n")
	f.Fuzz(func(t *testing.T, id uint32, text string) {
		h, err := parseHistory(id, text)
		if err != nil {
			return
		}
		if again, err := parseHistory(id, h.String()); err != nil || !slices.Equal(again, h) || h.newest() != id {
			t.Errorf("%v comes back as %v: %v", []timeline(h), []timeline(again), err)
		}
	})
}
