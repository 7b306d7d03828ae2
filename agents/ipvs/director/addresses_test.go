package director

import (
	"net/netip"
	"os"
	"testing"

	"haven/config"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

// After a move, the previous director may be a real server with the address on lo. That
// must not count as having the address.
func TestAddressesOnLoAreNotPresent(t *testing.T) {
	namespace.Need(t)
	namespace.Configure(t, "lo", []string{"10.0.0.100/32"})
	namespace.Connect(t, "v0", []string{"10.0.0.101/24"}, namespace.NewHost(t), "v1", nil)
	has, err := Present()
	if err != nil || has(netip.MustParseAddr("10.0.0.100")) || !has(netip.MustParseAddr("10.0.0.101")) {
		t.Errorf("it must have only the address on v0; error: %v", err)
	}
	if name, err := FirstInterface(&config.Cluster{Nodes: []config.Node{{Name: "n1", Addresses: []string{"10.0.0.101"}}}}, "n1"); name != "v0" {
		t.Errorf("the first interface is %q: %v", name, err)
	}
}
