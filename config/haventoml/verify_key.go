package haventoml

import "haven/config"

// verifyKey is the key verify of a check. Its default depends on the check, so a written false is a value of its own.
type verifyKey struct {
	field[config.HealthCheck, bool]
}

func newVerifyKey() verifyKey {
	return verifyKey{boolKey("verify", func(c *config.HealthCheck) *bool { return &c.Verify })}
}

func (k verifyKey) read(t table, c *config.HealthCheck) {
	k.field.read(t, c)
	if t.has(k.name) {
		c.Unverified = !c.Verify
	}
}

func (k verifyKey) write(c *config.HealthCheck) string {
	if c.Unverified {
		return "false"
	}
	return k.field.write(c)
}

// settleVerify keeps a written false only where it differs from the default, so that other checks keep their digest. A
// check with a ca gets its default here, because the ca would otherwise be an error.
func settleVerify(c *config.Cluster) {
	for _, use := range c.AllChecks() {
		use.Unverified = use.Unverified && use.IsRemoteLogin
		if use.IsRemoteLogin && use.CA != "" && !use.Unverified {
			use.Verify = true
		}
	}
}
