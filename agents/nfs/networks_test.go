package nfs

import (
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/exports"
	"haven/problem"
)

func TestExportToAllNetworks(t *testing.T) {
	for words, want := range map[string]string{
		"nfs::/srv::0.0.0.0/0::ro":                             "0.0.0.0/1:ro 128.0.0.0/1:ro",
		"nfs::/srv::::/0,0::0/0::ro":                           "::/1:ro 8000::/1:ro",
		"nfs::/srv::0.0.0.0/0,a::rw nfs::/srv::10.0.0.0/8::ro": "a:rw 10.0.0.0/8:ro 0.0.0.0/1:rw 128.0.0.0/1:rw",
		"nfs::/srv::0.0.0.0/0::rw nfs::/srv::0.0.0.0/1::ro":    "0.0.0.0/1:ro 128.0.0.0/1:rw",
		"nfs::/srv::10.0.0.0/0::rw":                            "10.0.0.0/0:rw", // a typo must not admit everybody
	} {
		var got []string
		for _, e := range exports.Parse(formatExports(effectiveExports(config.Resource{Items: strings.Fields(words)}))) {
			got = append(got, e.Client+":"+e.Options[len(e.Options)-1])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", words, got, want)
		}
	}
}

func TestNetworksThatDoNotWork(t *testing.T) {
	bad := strings.Fields("0.0.0.0 0.0.0.0/32 0.0.0.0/24 :: 10.0.0.0/0 ::ffff:10.0.0.1 ::ffff:10.0.0.0/120 224.0.0.1 255.255.255.255")
	good := strings.Fields("* a @b 0.0.0.0/0 ::/0 0.0.0.0/1 10.0.0.1 10.0.0.1/24 ::1 fd00::/64")
	for _, client := range slices.Concat(bad, good) {
		g, problems := config.NewGroup("files", "n1 Filesystem::/dev/drbd0::/srv/ nfs::/srv::"+client, 1, []config.Node{{Name: "n1"}}, nil)
		if len(problems) > 0 {
			t.Fatalf("a configuration with %s does not load: %v", client, problems)
		}
		warnings := newAgent(t).review(&agents.Call{Resource: g.Resources[1]})
		warned := slices.ContainsFunc(warnings, func(p problem.Problem) bool { return p.Part == "networks" })
		_, _, err := AddExport(&config.Cluster{Groups: []config.Group{g}}, "/srv/new", client, "")
		if isBad := slices.Contains(bad, client); warned != isBad || (err != nil) != isBad {
			t.Errorf("%s: warned: %v; as a new export: %v", client, warned, err)
		}
	}
}

func TestSmallerNetworkWithdrawsFromAllNetworks(t *testing.T) {
	server := config.Resource{Items: []string{"nfs::/srv::0.0.0.0/0", "nfs::/srv::10.0.0.0/8::ro"}}
	both := server.Exports()
	lost := lostAccess("/srv", share{exports: both[:1]}, share{exports: both})
	if len(lost) != 1 || !strings.Contains(lost[0], "10.0.0.0/8") {
		t.Errorf("got %q, want the write access of 10.0.0.0/8", lost)
	}
}
