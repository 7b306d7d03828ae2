package heartbeat

import (
	"maps"
	"testing"
)

// The plugin external/drac5 uses ssh, and needs no password.
func TestDRAC5UsesSSH(t *testing.T) {
	for password, want := range map[string]map[string]string{
		"secret": {"ip": "10.0.9.2", "username": "root", "ssh": "1", "password": "secret"},
		"":       {"ip": "10.0.9.2", "username": "root", "ssh": "1", "identity_file": "/root/.ssh/id_rsa"},
	} {
		d, err := plugins["external/drac5"].device(map[string]string{"hostname": "n2", "ipaddr": "10.0.9.2", "userid": "root", "passwd": password})
		if err != nil || !maps.Equal(d.Params, want) {
			t.Errorf("got %v, %v; want %v", d.Params, err, want)
		}
	}
}
