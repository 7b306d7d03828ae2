package address

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
)

// watchClaims starts addresses, and watches them on behalf of the node 10.9.0.1.
func watchClaims(t *testing.T, words []string, others ...string) agents.ClaimWatch {
	t.Helper()
	a := New()
	var resources []config.Resource
	for _, word := range words {
		start(t, a, word)
		resources = append(resources, call(word).Resource)
	}
	var nodes []config.Node
	for _, ip := range others {
		nodes = append(nodes, config.Node{Addresses: []string{"10.8.0.2", ip}})
	}
	w, err := a.WatchClaims(resources, config.Node{Addresses: []string{"10.8.0.1", "10.9.0.1"}}, nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func awaitClaims(t *testing.T, w agents.ClaimWatch, want ...agents.Claim) {
	t.Helper()
	eventually(t, func() bool { return slices.Equal(w.Poll(), want) })
}

// TestClaims: a probe of another node or an announcement of any machine claims that address for good.
func TestClaims(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24", "2001:db8::1/64"}, []string{"10.9.0.2/24"})
	w := watchClaims(t, []string{"10.9.0.100", "10.9.0.101", "10.9.0.102", "2001:db8::100"}, "10.9.0.2")
	awaitClaims(t, w, agents.Unclaimed, agents.Unclaimed, agents.Unclaimed, agents.ClaimUnknown)
	reach(t, h, "10.9.0.102") // a client's request for an address is no claim

	var theirs neighbours
	h.Do(func() {
		// A switch probes an address to track its device.
		probe := arp(arpRequest, net.HardwareAddr{2, 0, 0, 0, 0, 9}, netip.IPv4Unspecified(), unknownMAC, netip.MustParseAddr("10.9.0.102"))
		if err := theirs.send(nicNamed(t, "v1"), unix.ETH_P_ARP, broadcast, probe); err != nil {
			t.Error(err)
		}
		if _, err := theirs.findDuplicate(t.Context(), nicNamed(t, "v1"), netip.MustParseAddr("10.9.0.100")); err != nil {
			t.Error(err)
		}
		for _, ip := range []string{"10.9.0.101", "2001:db8::100"} {
			if err := theirs.announce(nicNamed(t, "v1"), netip.MustParseAddr(ip)); err != nil {
				t.Error(err)
			}
		}
	})
	for range 2 * answerPolls {
		awaitClaims(t, w, agents.Claimed, agents.Claimed, agents.Unclaimed, agents.Claimed)
	}
}

// TestClaimsNeedEveryNode: a node that does not answer could take an address over unseen.
func TestClaimsNeedEveryNode(t *testing.T) {
	h := cable(t, []string{"10.9.0.1/24"}, []string{"10.9.0.2/24", "10.9.0.3/32"})
	w := watchClaims(t, []string{"10.9.0.100"}, "10.9.0.2", "10.9.0.3")
	awaitClaims(t, w, agents.Unclaimed)

	h.Do(func() { unconfigure(t, "v1", "10.9.0.3/32") })
	awaitClaims(t, w, agents.ClaimUnknown)
}
