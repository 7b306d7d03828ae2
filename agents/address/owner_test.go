package address

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/test/support/namespace"
)

// withoutARP adds an interface that stands in for a dummy device or a tunnel.
func withoutARP(t *testing.T, name string, addresses ...string) {
	t.Helper()
	namespace.Connect(t, name, addresses, namespace.NewHost(t), "peer", nil)
	succeed(t, netlink.LinkSetARPOff(linkNamed(t, name)))
}

func TestCopyOnAnInterfaceWithoutARPIsLeftAlone(t *testing.T) {
	for _, c := range []struct{ word, copy string }{
		{"10.9.0.100", "10.9.0.100/32"},
		{"10.9.0.100/24", "10.9.0.100/32"},
		{"10.9.0.100/24/v0", "10.9.0.100/32"},
		{"10.9.0.100/24", "10.9.0.100/24"},
		{"10.9.0.100/24", "10.9.0.100/28"},
		{"2001:db8::100/64", "2001:db8::100/128"},
		{"2001:db8::100/64/v0", "2001:db8::100/128"},
	} {
		t.Run(strings.ReplaceAll(c.word+" beside "+c.copy, "/", "_"), func(t *testing.T) {
			cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, nil)
			withoutARP(t, "dummy0", c.copy)
			a := New()
			want(t, agents.Stopped, a.Monitor(t.Context(), call(c.word)), "")
			stop(t, a, c.word)
			start(t, a, c.word)
			if got := addresses(t, "v0"); len(got) != 3 {
				t.Fatalf("v0 has %v", got)
			}
			if armed := a.Arm(t.Context(), []config.Resource{call(c.word).Resource}, lasting(time.Minute), true); armed[0] != (agents.Armed{}) {
				t.Errorf("the renewal: %+v", armed[0])
			}
			want(t, agents.Running, a.Monitor(t.Context(), call(c.word)), "")
			stop(t, New(), c.word) // as after a restart of the daemon
			wantAddresses(t, "v0", "10.9.0.1/24", "2001:db8::1/64")

			succeed(t, netlink.LinkSetDown(linkNamed(t, "v0")))
			stop(t, a, c.word)
			wantAddresses(t, "dummy0", c.copy)
		})
	}
}

func TestOwnAddressOnAnInterfaceWithoutARP(t *testing.T) {
	for _, word := range []string{"10.8.0.100", "10.8.0.100/24", "10.8.0.100/24/wg0", "192.0.2.10/32/wg0"} {
		for name, lifetime := range map[string]time.Duration{"expiring": time.Minute, "permanent": network.Forever} {
			t.Run(strings.ReplaceAll(word, "/", "_")+" "+name, func(t *testing.T) {
				cable(t, []string{"10.9.0.1/24"}, nil)
				withoutARP(t, "wg0", "10.8.0.1/24")
				a, c := New(), call(word)
				c.Lifetime = lasting(lifetime)
				want(t, agents.Running, a.Start(t.Context(), c), "")
				want(t, agents.Running, a.Monitor(t.Context(), c), "")

				restarted := New()
				want(t, agents.Running, restarted.Monitor(t.Context(), c), "")
				stop(t, restarted, word)
				wantAddresses(t, "wg0", "10.8.0.1/24")
			})
		}
	}
}

func TestDefinitionConfirmsTheAdoptionByItsInterface(t *testing.T) {
	cable(t, []string{"10.9.0.1/24"}, nil)
	fix := func(word string) string {
		trial := call(word)
		trial.Depth = agents.Trial
		p, _ := agents.First(New().Diagnose(t.Context(), trial), agents.NodesOwn)
		return p.Fix
	}
	if got := fix("10.9.0.1"); !strings.HasSuffix(got, ": 10.9.0.1/24/v0") {
		t.Errorf("the fix is %q", got)
	}
	if got := fix("10.9.0.1/24/v0"); got != "" {
		t.Errorf("after the fix, there is another: %q", got)
	}
}

func TestTrialFindsTheNodesOwnAddress(t *testing.T) {
	for _, c := range []struct {
		name, word string
		has        []string
		own        string
	}{
		{"the only one", "10.9.0.1/24", []string{"10.9.0.1/24"}, "10.9.0.1/24"},
		{"written without a mask", "10.9.0.1", []string{"10.9.0.1/24"}, "10.9.0.1/24"},
		{"beside another network", "10.9.0.1/24/v0", []string{"10.8.0.1/24", "10.9.0.1/24"}, "10.9.0.1/24"},
		{"beside a secondary", "10.9.0.1/24", []string{"10.9.0.1/24", "10.9.0.100/24"}, "10.9.0.1/24"},
		{"beside a host address", "10.9.0.1/24", []string{"10.9.0.1/24", "10.9.0.100/32"}, "10.9.0.1/24"},
		{"IPv6", "2001:db8::1/64", []string{"10.9.0.1/24", "2001:db8::1/64"}, "2001:db8::1/64"},
		{"a host address", "10.9.0.1/32/v0", []string{"10.9.0.1/32", "2001:db8::1/64"}, "10.9.0.1/32"},
		{"absent", "10.9.0.100/24", []string{"10.9.0.1/24"}, ""},
		{"a secondary", "10.9.0.100/24", []string{"10.9.0.1/24", "10.9.0.100/24"}, ""},
		{"a second IPv6 address", "2001:db8::100/64", []string{"2001:db8::1/64", "2001:db8::100/64"}, ""},
		{"a host address of keepalived", "192.0.2.10/32/v0", []string{"10.9.0.1/24", "192.0.2.10/32"}, ""},
		{"not adopted, because of its mask", "10.9.0.1/16", []string{"10.9.0.1/24"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			cable(t, c.has, nil)
			trial := call(c.word)
			trial.Depth = agents.Trial
			var expected []string
			if c.own != "" {
				expected = []string{"the address " + c.own + " on v0 and its routes"}
			}
			var got []string
			for _, p := range New().Diagnose(t.Context(), trial) {
				if p.Code == agents.NodesOwn {
					got = append(got, p.Headline)
				}
			}
			if !slices.Equal(got, expected) {
				t.Errorf("got %q, want %q", got, expected)
			}
		})
	}
}
