package setup

import "testing"

func TestUsualAddress(t *testing.T) {
	if got, err := defaultAddress("127.0.0.5/8"); err != nil || got[0] != "127.0.0.1" {
		t.Errorf("a service address in the network of this machine: %v, %v", got, err)
	}
	if got, err := defaultAddress("127.0.0.1/8"); err == nil && got[0] == "127.0.0.1" {
		t.Error("the service address itself is taken for this machine's own")
	}
}

func TestAddressElsewhere(t *testing.T) {
	for service, want := range map[string]bool{"127.0.0.100/8": false, "203.0.113.100/24": true} {
		if got := outsideNetworks(service); got != want {
			t.Errorf("%s: %t", service, got)
		}
	}
}
