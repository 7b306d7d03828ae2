package changeover

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
)

// pair returns a conversion of two nodes with these addresses.
func pair(n1, n2 []string) *Conversion {
	c := &Conversion{Cluster: Defaults("office", "n1", "n2")}
	c.Cluster.Nodes[0].Addresses, c.Cluster.Nodes[1].Addresses = n1, n2
	c.Cluster.Groups = []config.Group{{Name: "web", Nodes: []string{"n1", "n2"}, Preferred: 1, Requires: config.RequiresNothing, Text: "n1 10.0.0.100/24",
		Resources: resources("10.0.0.100/24")}}
	c.Plan = Plan{Steps: AdoptionSteps(&c.Cluster), Rollback: ReleaseSteps(&c.Cluster, false)}
	return c
}

func hosts(names map[string]string) func(context.Context, string) ([]netip.Addr, error) {
	return func(ctx context.Context, name string) (all []netip.Addr, err error) {
		if _, limited := ctx.Deadline(); !limited {
			panic("the resolver has no deadline")
		}
		for a := range strings.FieldsSeq(names[name]) {
			all = append(all, netip.MustParseAddr(a))
		}
		return all, nil
	}
}

func TestAddressesOfNodes(t *testing.T) {
	own := []netip.Prefix{netip.MustParsePrefix("172.17.0.1/16"), netip.MustParsePrefix("10.0.0.100/24"),
		netip.MustParsePrefix("10.0.0.11/24"), netip.MustParsePrefix("192.168.9.11/24")}
	for _, test := range []struct {
		name   string
		n1, n2 []string
		site   Site
		want   string
	}{
		{"nothing is known", nil, nil, Site{}, "[192.0.2.1] [192.0.2.2]"},
		{"the operator wins", []string{"10.0.0.1"}, []string{"10.0.0.2"}, Site{Addresses: map[string][]string{"n2": {"10.0.0.12"}}}, "[10.0.0.1] [10.0.0.12]"},
		{"the resolver", nil, nil, Site{Resolve: hosts(map[string]string{"n1": "fd00::11 10.0.0.11", "n2": "10.0.0.12"})}, "[10.0.0.11] [10.0.0.12]"},
		{"Debian's own name", nil, nil, Site{Node: "n1", LocalAddresses: own, Resolve: hosts(map[string]string{"n1": "127.0.1.1"})}, "[10.0.0.11] [192.0.2.1]"},
		{"the interface towards the peer", nil, []string{"192.168.9.12"}, Site{Node: "n1", LocalAddresses: own}, "[192.168.9.11] [192.168.9.12]"},
		{"a name of the service", nil, []string{"10.0.0.12"}, Site{Resolve: hosts(map[string]string{"n1": "10.0.0.100"})}, "[192.0.2.1] [10.0.0.12]"},
		{"a name in another network", []string{"10.1.0.11"}, nil, Site{Resolve: hosts(map[string]string{"n2": "10.0.0.12"})}, "[10.1.0.11] [192.0.2.1]"},
		{"IPv6", []string{"2001:db8::1"}, nil, Site{Resolve: hosts(map[string]string{"n2": "10.0.0.12"})}, "[2001:db8::1] [2001:db8::2]"},
		{"a second link", []string{"10.0.0.11", ""}, []string{"10.0.0.12"}, Site{}, "[10.0.0.11 198.51.100.1] [10.0.0.12 198.51.100.2]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := pair(test.n1, test.n2)
			c.Complete(t.Context(), test.site)
			loaded, err := haventoml.Parse("haven.toml", []byte(c.Text()))
			if err != nil {
				t.Fatalf("%v\n%s", err, c.Text())
			}
			if got := fmt.Sprint(loaded.Cluster.Nodes[0].Addresses, loaded.Cluster.Nodes[1].Addresses); got != test.want {
				t.Errorf("%s, want %s", got, test.want)
			}
			// An example is marked, warned of, and stops the plan.
			examples := len(c.examples) > 0
			guard := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(c.Plan.Steps[0].Commands[0], "haven.toml", "-", 1))
			guard.Stdin = strings.NewReader(c.Text())
			if strings.Contains(c.Text(), "EXAMPLE") != examples || len(c.Warnings) > 0 != examples || examples && guard.Run() == nil {
				t.Errorf("%s\n%v\n%v", c.Text(), c.Warnings, c.Plan)
			}
		})
	}
}

func TestAddressesOfGroups(t *testing.T) {
	g := config.Group{Resources: resources("10.0.0.1 10.0.0.2/24/eth0 IPaddr2::10.0.0.3/255.255.0.0 " +
		"IPv6addr::fd00::4/64 nginx")}
	if got, want := fmt.Sprint(VirtualIPs(&g)), "[{10.0.0.1 0} {10.0.0.2 24} {10.0.0.3 16} {fd00::4 64}]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// The existing file keeps its name, nodes and settings, with or without groups of its own.
func TestAppend(t *testing.T) {
	const head = "cluster = \"old\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\nw1 = { addresses = [\"10.0.0.13\"], witness = true }"
	for _, before := range []string{head, head + "\n[groups]\n", head + "\n[groups]\nmail = \"n2 10.0.0.101\"\n"} {
		existing, err := haventoml.Parse("haven.toml", []byte(before))
		if err != nil {
			t.Fatal(err)
		}
		c := pair(nil, nil)
		c.Cluster.BootAlone = config.BootTakeover
		c.Complete(t.Context(), Site{Existing: existing})
		loaded, err := haventoml.Parse("haven.toml", []byte(before+c.Text()))
		if err != nil {
			t.Fatalf("%v\n%s", err, before+c.Text())
		}
		if _, ok := loaded.Cluster.Group("web"); !ok || len(c.Warnings) > 0 || len(c.Unsupported) != 1 || !strings.Contains(c.Unsupported[0], "boot_alone") {
			t.Errorf("%s\n%v\n%v", c.Text(), c.Warnings, c.Unsupported)
		}
		var started []string
		for _, s := range slices.Concat(c.Plan.Steps, c.Plan.Rollback) {
			if slices.Contains(s.Commands, startHaven) {
				started = append(started, s.Nodes...)
			}
			if out, err := exec.CommandContext(t.Context(), "sh", "-nc", strings.Join(s.Commands, "\n")).CombinedOutput(); err != nil {
				t.Errorf("%s: %s", s.Commands, out)
			}
		}
		if !slices.Equal(started, []string{"n1", "n2", "w1"}) {
			t.Errorf("the plan starts Haven on %s", started)
		}
	}
}

func resources(words string) (all []config.Resource) {
	for word := range strings.FieldsSeq(words) {
		r, _ := config.ParseWord(word)
		all = append(all, r)
	}
	return all
}

func TestPasswords(t *testing.T) {
	for _, command := range []string{"mysqladmin ping", "mysqladmin -pHunter22 ping"} {
		c := pair([]string{"10.0.0.1"}, []string{"10.0.0.2"})
		c.Cluster.Groups[0].Hooks.Start = []string{"/bin/sh", "-c", command}
		c.Warnings, c.Unsupported = problem.List{{Headline: command, Excerpt: command}}, []string{command}
		c.Complete(t.Context(), Site{})
		c.RedactPasswords()
		said := c.Warnings.Error() + c.Unsupported[0]
		if strings.Contains(said, "Hunter22") || !strings.Contains(said, "mysqladmin") {
			t.Errorf("%s:\n%s", command, said)
		}
	}
}

// If one daemon of a pair does not start, the other one must not continue alone.
func TestFailedStartStopsTheOtherDaemon(t *testing.T) {
	c := pair(nil, nil).Cluster
	c.BootAlone = config.BootTakeover
	const started = "root@n2 systemctl enable --now havend\n"
	for code, want := range []string{started, started + "root@n2 systemctl disable --now havend\n"} {
		fakes := fmt.Sprintf(`ssh() { echo "$@"; }; systemctl() { return %d; }; `, code)
		out, err := exec.CommandContext(t.Context(), "sh", "-c", fakes+AdoptionSteps(&c)[0].Commands[0]).Output()
		if string(out) != want || (err != nil) != (code != 0) {
			t.Errorf("exit code %d on n1: %v\n%s", code, err, out)
		}
	}
}

// With manual fencing the status never becomes OK by itself, so the plan must not wait for that.
func TestPlanEndsWithManualFencing(t *testing.T) {
	c := pair(nil, nil)
	AddManualFencing(&c.Cluster, []string{"n1", "n2"})
	c.ExpectNoFailover()
	wait := c.Plan.Steps[len(c.Plan.Steps)-1].Commands[0]
	const manual = "echo WARN group-no-failover web"
	for haven, ends := range map[string]bool{
		manual:                                 true,
		manual + "; echo CRIT group-down mail": false,
		"return 69":                            false, // havend does not answer yet
	} {
		// The stand-in for timeout runs the loop in this shell, and the one for sleep ends it after a round.
		fakes := `timeout() { eval "$4"; }; sleep() { exit 1; }; haven() { ` + haven + `; }; `
		if err := exec.CommandContext(t.Context(), "sh", "-c", fakes+wait).Run(); (err == nil) != ends {
			t.Errorf("with haven() { %s; }, the wait ends with %v", haven, err)
		}
	}
}
