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

// Haven's lines are written once, and leave the administrator's lines as they are.
func FuzzHBA(f *testing.F) {
	f.Add("local all postgres peer\nhost replication,postgres haven 10.0.0.9/32 scram-sha-256\n# a comment\nlocal all all md5")
	f.Fuzz(func(t *testing.T, text string) {
		localMethod(text, "postgres")
		lines := append(admissionLines([]netip.Addr{netip.MustParseAddr("10.0.0.1")}, true), rejectLine)
		once := withFirstLines(text, lines)
		if twice := withFirstLines(once, lines); twice != once {
			t.Errorf("%q becomes %q", once, twice)
		}
		if others := withFirstLines(once, nil); others != withFirstLines(text, nil) {
			t.Errorf("the other lines of %q are now %q", text, others)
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
