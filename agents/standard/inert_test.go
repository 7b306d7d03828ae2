package standard

import (
	"testing"

	"haven/config/haventoml"
)

func TestOnlyDummiesAndChecksAreInert(t *testing.T) {
	const trial = `cluster = "trial"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[checks.ssh]
port = 22
[groups]
trial = { line = "n1 Dummy", needs = ["ssh"] }
`
	for addition, want := range map[string]bool{
		"": true,
		"[alerts.ops]\nemail = 'ops@example.org'":                                           true,
		"web = 'n1 Dummy 10.0.0.100'":                                                       false,
		"web = 'n1 nginx'":                                                                  false,
		"web = { line = 'n1 Dummy', hooks = { start = '/bin/true' } }":                      false,
		"[resources.Dummy]\nagent = 'nginx'":                                                false,
		"[resources.proxy]\nagent = 'haproxy'\neverywhere = true":                           false,
		"[watchdog]\ntimeout = '5s'":                                                        false,
		"[fencing.hand]\nagent = 'manual'\ntargets = ['n1', 'n2']":                          false,
		"[ipvs.www]\nvirtual = '10.0.0.100:80'\nservers = ['10.0.0.21']\neverywhere = true": false,
	} {
		loaded, err := haventoml.Parse("haven.toml", []byte(trial+addition))
		if err != nil {
			t.Errorf("with %q: %v", addition, err)
			continue
		}
		if got := loaded.Cluster.Inert(); got != want {
			t.Errorf("with %q: inert is %t, want %t", addition, got, want)
		}
	}
}
