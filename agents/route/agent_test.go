package route

import (
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/internal/network"
	"haven/test/support/machine"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

func ip(t *testing.T, command string) string {
	t.Helper()
	out, err := exec.Command("/sbin/ip", strings.Fields(command)...).CombinedOutput()
	if err != nil {
		t.Fatalf("ip %s: %v: %s", command, err, out)
	}
	return string(out)
}

func shows(t *testing.T, command, text string) {
	t.Helper()
	if out := ip(t, command); !strings.Contains(out, text) || text == "" && out != "" {
		t.Fatalf("ip %s: got %q, want %q", command, out, text)
	}
}

// node sets up a node with default routes, which has the address 10.0.0.100 of its groups.
func node(t *testing.T) {
	namespace.Need(t)
	machine.Need(t, "/sbin/ip")
	namespace.Connect(t, "v0", []string{"10.0.0.11/24", "2001:db8::11/64"}, namespace.NewHost(t), "v1", nil)
	ip(t, "route add default via 10.0.0.1")
	ip(t, "route add default via 2001:db8::1")
	ip(t, "address add 10.0.0.100/32 dev v0")
}

func lasting(d time.Duration) agents.Lifetime { return func() (time.Duration, error) { return d, nil } }

func call(group, word string) *agents.Call {
	address, _ := config.ParseWord("10.0.0.100/24")
	address.Address = true
	r, _ := config.ParseWord(word)
	return &agents.Call{Group: group, Resource: r, Earlier: []config.Resource{address}, Lifetime: lasting(time.Hour), Log: slog.New(slog.DiscardHandler)}
}

func want(t *testing.T, outcome agents.Outcome, r agents.Report) {
	t.Helper()
	if r.Outcome != outcome {
		t.Fatalf("got %s (%s), want %s", r.Outcome, r.Reason, outcome)
	}
}

func arm(t *testing.T, a *Agent, c *agents.Call, life time.Duration, recheck bool) {
	t.Helper()
	if err := a.Arm(t.Context(), []config.Resource{c.Resource}, lasting(life), recheck)[0].Err; err != nil {
		t.Fatal(err)
	}
}

func TestTheNodeKeepsItsRoutes(t *testing.T) {
	node(t)
	ip(t, "route add 10.9.0.0/16 via 10.0.0.1")
	ip(t, "address add 2001:db8::100/128 dev v0 nodad noprefixroute preferred_lft 0")
	namespace.Await(t, "v0")
	routes := func() string {
		return strings.ReplaceAll(ip(t, "-4 route")+ip(t, "-6 route show default"), " linkdown", "")
	}
	before := routes()
	a, _ := New()
	for _, x := range [][3]string{
		{"route::default::10.0.0.2", "192.0.2.1", "via 10.0.0.2 dev v0 src 10.0.0.100"},
		{"route::10.9.0.0/16::10.0.0.2", "10.9.0.1", "via 10.0.0.2 dev v0 src 10.0.0.100"},
		{"route::10.9.0.0/16::10.0.0.1::src=none", "10.9.0.1", "via 10.0.0.1 dev v0 src 10.0.0.11"},
		{"route::default::2001:db8::2", "2001:db8:9::1", "via 2001:db8::2 dev v0 proto 94"},
		{"IPsrcaddr::10.0.0.100", "192.0.2.1", "via 10.0.0.1 dev v0 src 10.0.0.100"},
		{"IPsrcaddr::10.0.0.100", "10.0.0.12", "dev v0 src 10.0.0.100"},
		{"IPsrcaddr::2001:db8::100", "2001:db8:9::1", "via 2001:db8::1 dev v0 proto 94 src 2001:db8::100"},
	} {
		c := call("gw", x[0])
		want(t, agents.Running, a.Start(t.Context(), c))
		want(t, agents.Running, a.Monitor(t.Context(), c))
		shows(t, "route get "+x[1], x[2])
		want(t, agents.Stopped, a.Stop(t.Context(), c))
		want(t, agents.Stopped, a.Stop(t.Context(), c))
		if shows(t, "-6 route show proto 94", ""); routes() != before {
			t.Fatalf("%s has left\n%s", x[0], routes())
		}
	}
	want(t, agents.Failed, a.Start(t.Context(), call("gw", "route::10.8.0.0/16::192.0.2.1")))
}

// Without an address of its own in the gateway's subnet, the node must not use one of another subnet.
func TestNoSourceInTheSubnetOfTheVirtualIP(t *testing.T) {
	node(t)
	ip(t, "address add 203.0.113.2/32 dev v0")
	ip(t, "route add 203.0.113.0/29 dev v0 src 203.0.113.2")
	a, _ := New()
	c := call("gw", "route::10.9.0.0/16::203.0.113.1::src=none")
	c.Earlier[0], _ = config.ParseWord("203.0.113.2/29")
	want(t, agents.Running, a.Start(t.Context(), c))
	want(t, agents.Running, a.Monitor(t.Context(), c))
	shows(t, "route get 10.9.0.1", "src 203.0.113.2")
	want(t, agents.Stopped, a.Stop(t.Context(), c))
	shows(t, "route show proto 94", "")
}

func TestTwoGroups(t *testing.T) {
	node(t)
	a, _ := New()
	const word = "route::10.9.0.0/16::10.0.0.2"
	plain, same, similar := call("a", word+"::src=none"), call("b", word+"::src=none"), call("c", word)
	for _, c := range []*agents.Call{plain, same, similar} {
		want(t, agents.Running, a.Start(t.Context(), c))
	}
	want(t, agents.Stopped, a.Stop(t.Context(), plain))
	want(t, agents.Running, a.Monitor(t.Context(), same))
	want(t, agents.Stopped, a.Stop(t.Context(), same))
	want(t, agents.Running, a.Monitor(t.Context(), similar))
	want(t, agents.Stopped, a.Stop(t.Context(), similar))
	shows(t, "route show proto 94", "")
}

func TestRestoring(t *testing.T) {
	node(t)
	a, _ := New()
	c := call("gw", "IPsrcaddr::10.0.0.100")
	want(t, agents.Running, a.Start(t.Context(), c))
	ip(t, "route replace default via 10.0.0.3")
	want(t, agents.Soft, a.Monitor(t.Context(), c))
	arm(t, a, c, time.Hour, false)
	shows(t, "route get 192.0.2.1", "via 10.0.0.3 dev v0 src 10.0.0.100")
	shows(t, "route show via 10.0.0.1", "")

	ip(t, "link set v0 down")
	arm(t, a, c, time.Hour, true)
	want(t, agents.Soft, a.Monitor(t.Context(), c))
	ip(t, "link set v0 up")
	arm(t, a, c, time.Hour, true)
	want(t, agents.Running, a.Monitor(t.Context(), c))
}

func TestLifetimeAfterMaintenance(t *testing.T) {
	node(t)
	a, _ := New()
	c := call("gw", "route::2001:db8:9::/48::2001:db8::2")
	c.Lifetime = lasting(network.Forever)
	want(t, agents.Running, a.Start(t.Context(), c))
	arm(t, a, c, 1999*time.Second, false)
	shows(t, "-6 route show proto 94", "expires 1")
	if out := ip(t, "-6 route show proto 94"); strings.Index(out, "sec")-strings.Index(out, "expires ") != len("expires 1999") {
		t.Fatal(out)
	}
}

func TestNextDaemon(t *testing.T) {
	node(t)
	c := call("gw", "route::default::10.0.0.2::table=7::src=10.0.0.100")
	c.Purpose = agents.Probe
	next := func() *Agent { a, _ := New(); return a }
	want(t, agents.Running, next().Start(t.Context(), c))
	want(t, agents.Running, next().Monitor(t.Context(), c))
	ip(t, "address del 10.0.0.100/32 dev v0")
	want(t, agents.Undetectable, next().Monitor(t.Context(), c))
	shows(t, "route show table all proto 94", "")
}

// TestMistakes: verify finds what would fail a start, or leave a route behind.
func TestMistakes(t *testing.T) {
	node(t)
	a, _ := New()
	for line, text := range map[string]string{
		"203.0.113.2/29/v0 route::default::203.0.113.1":                        "",
		"203.0.113.2/255.255.255.248/v0 route::default::203.0.113.1":           "",
		"203.0.113.2/32/v0 route::203.0.113.1::v0 route::default::203.0.113.1": "",
		"2001:db8:7::2/64/v0 route::default::2001:db8:7::1::dev=v0":            "",
		"fe80::1/64/v0 route::default::fe80::9::dev=v0":                        "",
		"script route::default::203.0.113.1":                                   "",
		"10.0.0.100 route::default::10.0.0.1::src=none":                        "",
		"203.0.113.2/29/v0 route::default::203.0.114.1":                        "203.0.114.1 is in no subnet of this node",
		"203.0.113.2/29/v0 route::default::203.0.113.1::dev=lo":                "is in no subnet of lo",
		"203.0.113.2/29/v0 route::default::203.0.113.1::src=203.0.113.3":       "its source 203.0.113.3",
		"203.0.113.2/29/v0 route::default::203.0.113.2":                        "the group's own virtual IP",
		"203.0.113.2/29/v0 route::default::10.0.0.1 10.0.0.100/24":             "should come after",
		"10.0.0.100 route::default::10.0.0.1":                                  "add ::src=10.0.0.100",
	} {
		var g config.Group
		got := ""
		for word := range strings.FieldsSeq(line) {
			r, _ := config.ParseWord(word)
			r.Address = agents.IsAddress(word)
			g.Resources = append(g.Resources, r)
		}
		for i, r := range g.Resources {
			if r.IsRoute() {
				got += agents.WhatIsMissing(t.Context(), a, &agents.Call{Resource: r, Earlier: g.Resources[:i]})
				got += strings.Join(agentstest.Warnings(t, a, nil, &g, i), "")
			}
		}
		if !strings.Contains(got, text) || text == "" && got != "" {
			t.Errorf("%s: got %q, want %q", line, got, text)
		}
	}

	c := call("gw", "route::10.9.0.0/16::10.0.0.2::src=none")
	c.Earlier = nil
	want(t, agents.Running, a.Start(t.Context(), c))
	ip(t, "address flush dev v0")
	if why := agents.WhatIsMissing(t.Context(), a, c); why != "" {
		t.Errorf("a lost route excludes its node: %s", why)
	}
}
