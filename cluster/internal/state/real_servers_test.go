package state

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// Each case applies a sequence of requests and checks the resulting state of each server.
func TestServerOverrides(t *testing.T) {
	for _, c := range []struct {
		name     string
		requests string // comma-separated VERB SERVER [DIRECTOR]; a leading "!" marks a no-op
		holds    string // DIRECTOR SERVER VERB for each drained or disabled server
		kept     int    // number of stored requests
	}{
		{"nothing", "!enable 10.0.0.1,!enable 10.0.0.1:80 www", "", 0},
		{"a port", "drain 10.0.0.1:80,!drain 10.0.0.1:80 www", "www 10.0.0.1:80 drain, tls 10.0.0.1:80 drain", 1},
		{"every port", "drain 10.0.0.1 www,!drain 10.0.0.1:80 www", "www 10.0.0.1:80 drain, www 10.0.0.1:443 drain", 1},
		{"the newest counts", "drain 10.0.0.1:80 www,disable 10.0.0.1:80 www", "www 10.0.0.1:80 disable", 1},
		{"undone", "disable 10.0.0.1:80 www,enable 10.0.0.1:80 www", "", 0},
		{"undone by a broader order", "drain 10.0.0.1:80 www,disable 10.0.0.1:443 tls,enable 10.0.0.1", "", 0},
		{"not undone by others", "drain 10.0.0.1:80 www,!enable 10.0.0.1:80 tls,!enable 10.0.0.1:443 www,!enable 10.0.0.10", "www 10.0.0.1:80 drain", 1},
		{"an exception", "drain 10.0.0.1,enable 10.0.0.1:80 www,!enable 10.0.0.1:80 www",
			"www 10.0.0.1:443 drain, tls 10.0.0.1:80 drain, tls 10.0.0.1:443 drain", 2},
		{"an exception undone", "drain 10.0.0.1,enable 10.0.0.1:80 www,drain 10.0.0.1:80 www",
			"www 10.0.0.1:80 drain, www 10.0.0.1:443 drain, tls 10.0.0.1:80 drain, tls 10.0.0.1:443 drain", 2},
		{"an exception is removed with its rule", "drain 10.0.0.1,enable 10.0.0.1:80 www,enable 10.0.0.1", "", 0},
		{"an exception of an exception", "disable 10.0.0.1,enable 10.0.0.1 www,drain 10.0.0.1:80 www",
			"www 10.0.0.1:80 drain, tls 10.0.0.1:80 disable, tls 10.0.0.1:443 disable", 3},
		{"a broad order replaces narrow ones", "drain 10.0.0.1:80 www,disable 10.0.0.1:443,drain 10.0.0.1",
			"www 10.0.0.1:80 drain, www 10.0.0.1:443 drain, tls 10.0.0.1:80 drain, tls 10.0.0.1:443 drain", 1},
		{"overlapping overrides", "drain 10.0.0.1 www,disable 10.0.0.1:80", "www 10.0.0.1:80 disable, www 10.0.0.1:443 drain, tls 10.0.0.1:80 disable", 2},
		{"one overlapping order undone", "drain 10.0.0.1 www,disable 10.0.0.1:80,enable 10.0.0.1 www", "tls 10.0.0.1:80 disable", 2},
		{"both overlapping overrides undone", "drain 10.0.0.1 www,disable 10.0.0.1:80,enable 10.0.0.1 www,enable 10.0.0.1:80", "", 0},
		{"a fwmark server", "drain fd00::1 mark,!drain fd00::1 mark", "mark fd00::1 drain", 1},
		{"an override with a port skips a fwmark server", "drain [fd00::1]:80", "", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			var l api.ServerOverrides
			for text := range strings.SplitSeq(c.requests, ",") {
				text, idle := strings.CutPrefix(text, "!")
				words := append(strings.Fields(text), "")
				o := api.ServerOverride{Want: api.Verb(words[0]), Server: words[1], Director: words[2]}
				if l.Changes(o) == idle {
					t.Errorf("%q: treated as a no-op: %v", text, !idle)
				}
				if idle {
					continue
				}
				before := slices.Clone(l)
				next := l.With(o)
				if !slices.Equal(before, l) {
					t.Errorf("%q modified the shared slice: %v was %v", text, l, before)
				}
				l = next
			}
			var holds []string
			for _, director := range []string{"www", "tls", "mark"} {
				for _, server := range []string{"10.0.0.1:80", "10.0.0.1:443", "10.0.0.10:80", "[fd00::1]:0"} {
					if o, ok := l.Of(director, netip.MustParseAddrPort(server)); ok && (director == "mark") == strings.HasSuffix(server, ":0") {
						holds = append(holds, director+" "+strings.TrimSuffix(strings.NewReplacer("[", "", "]:0", "").Replace(server), ":0")+" "+string(o.Want))
					}
				}
			}
			if got := strings.Join(holds, ", "); got != c.holds {
				t.Errorf("overrides in effect: %q, want %q: %+v", got, c.holds, l)
			}
			if len(l) != c.kept {
				t.Errorf("%d overrides are kept, want %d: %+v", len(l), c.kept, l)
			}
		})
	}
}

// A request about a server is stored with the state, and applied once.
func TestServerOverridesAreStored(t *testing.T) {
	s := New(config.Cluster{Directors: []config.Director{{Name: "www", Servers: []config.RealServer{{Address: netip.MustParseAddrPort("10.0.0.1:80")}}}}},
		"d", "l")
	request := func(id string, v api.Verb) (text string, ok bool) {
		var n api.Notice
		record := &RequestRecord{Request: api.Request{ID: id, By: "alice", Verb: v, Director: "www", Server: "10.0.0.1:80"}}
		entry := Entry{Timestamp: 9, Records: []Record{record}}
		for _, n = range s.Apply(7, entry, func(_ Record, done bool) { ok = done }) {
		}
		return n.Text, ok
	}
	if text, ok := request("1", api.RequestDrain); text != "drain 10.0.0.1:80 in www" || !ok {
		t.Errorf("drain is noted as %q, %v", text, ok)
	}
	want := api.ServerOverrides{{Director: "www", Server: "10.0.0.1:80", Want: api.RequestDrain, By: "alice", Timestamp: 9}}
	if again, err := Unmarshal(s.Marshal()); err != nil || !slices.Equal(again.ServerOverrides, want) {
		t.Errorf("read back %+v, want %+v (%v)", again.ServerOverrides, want, err)
	}
	// An equal request with a new ID adds no history entry. A repeated ID is ignored.
	if text, ok := request("2", api.RequestDrain); text != "" || !ok || s.noOpRequestID != "2" || len(s.History) != 1 {
		t.Errorf("repeated drain: %q, %v, unchanged is %q, history %v", text, ok, s.noOpRequestID, s.History)
	}
	if _, ok := request("3", api.RequestEnable); !ok || len(s.ServerOverrides) > 0 {
		t.Errorf("enabled: %+v", s.ServerOverrides)
	}
	if _, ok := request("1", api.RequestDrain); ok || len(s.ServerOverrides) > 0 {
		t.Errorf("a duplicate order was applied again: %+v", s.ServerOverrides)
	}
}
