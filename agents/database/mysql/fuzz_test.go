package mysql

import (
	"strings"
	"testing"
)

// GTIDs come from another node.
func FuzzHistory(f *testing.F) {
	f.Add("0-1-42,0-2-40,5-2-3", "0-1-41")
	f.Add("a:1-5:7:tag:1-3,\nb:3", "a:1-18446744073709551615,a:2")
	f.Fuzz(func(t *testing.T, one, other string) {
		a, errA := parseGTIDSet(one)
		b, errB := parseGTIDSet(other)
		if errA != nil || errB != nil {
			return
		}
		all := a.union(b)
		if left := append(a.notIn(all), b.notIn(all)...); len(left) > 0 {
			t.Errorf("the union of %s and %s lacks %s", a, b, left)
		}
		if other := b.union(a); other.size() != all.size() {
			t.Errorf("the union is %s or %s", all, other)
		}
	})
}

func FuzzOption(f *testing.F) {
	for _, seed := range []string{"loose-log-bin = '/var/log/a.b' # c", "skip-log-bin", `port="70000"`, "datadir=", "event_scheduler"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		o := &options{values: map[string][]string{}}
		if o.set(parseOption(line)); len(o.values) > 1 || o.dataDir() == "" || o.socket() == "" {
			t.Errorf("%+v", o.values)
		}
		o.port()
		o.wantsEvents()
	})
}

func FuzzOptionValue(f *testing.F) {
	f.Add(` x\y"z # it's`)
	quoter := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	f.Fuzz(func(t *testing.T, value string) {
		if _, got, _ := parseOption(`password = "` + quoter.Replace(value) + `" # a comment`); got != value {
			t.Errorf("%q has become %q", value, got)
		}
	})
}
