package fencing

import (
	"testing"

	"haven/config"
	"haven/internal/ocfmetadata"
	"haven/problem"
)

// A secret parameter is masked in the agent's output, and gets a warning if its value is in the configuration.
func TestSecretParameters(t *testing.T) {
	const value = "hunter2"
	for name, secret := range map[string]bool{
		"password": true, "PASSWD": true, "snmp_priv_passwd": true, "secret_key": true, "token": true,
		"apikey": true, "api_key": true, "api-key": true, "community": true,
		"passphrase": true, "access_key": true, "credential": true, "bmc_pass": true,

		"username": false, "key": false, "bypass": false,
		"password_script": false, "PASSWORD_SCRIPT": false, "token_file": false, "credentials-file": false,
	} {
		t.Run(name, func(t *testing.T) {
			device := config.FenceDevice{Name: "power", Params: map[string]string{name: value}}
			metadata := &agentMetadata{Params: []ocfmetadata.Param{{Name: name}}}

			r, err := newRequest(device, metadata, "monitor", "")
			if err != nil {
				t.Fatal(err)
			}
			if masked := r.maskSecrets(value) != value; masked != secret {
				t.Errorf("masked = %t, want %t", masked, secret)
			}

			k := checker{device: device, metadata: metadata, at: func(...string) problem.Place { return problem.Place{} }}
			k.checkParams()
			if warned := len(k.warnings) > 0; warned != secret {
				t.Errorf("warned = %t, want %t: %v", warned, secret, k.warnings)
			}
		})
	}
}
