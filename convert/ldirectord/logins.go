package ldirectord

import (
	"slices"

	"haven/config"
	"haven/problem"
)

// protectLogins reports the checks with which ldirectord sent a password to unverified servers. In a haven.toml, only
// the user accepts that risk. So a check with TLS verifies its servers, and any other check loses its login.
func (c *converter) protectLogins() {
	for _, use := range c.Cluster.AllChecks() {
		switch {
		case !use.IsRemoteLogin:
		case slices.Contains(config.TLSCheckTypes, use.Type):
			c.Omit(problem.Place{}, use.Name+" sends its password only to a server with a valid certificate, and counts any other as down",
				"add ca and server_name to the check; or set verify = false to accept the risk")
		default:
			c.Omit(problem.Place{}, use.Name+" does not log in, because it would send its password in clear text",
				"use a type of check with TLS; or add login, password and verify = false to accept the risk")
			removeLogin(use.HealthCheck)
		}
	}
}

// removeLogin leaves a check that any working server passes.
func removeLogin(check *config.HealthCheck) {
	check.Login, check.Password = "", ""
	check.Send, check.Expect, check.Match = "", "", ""
	if check.Type == config.CheckFTP || check.Type == config.CheckLDAP { // their servers may refuse an anonymous login
		check.Type = config.CheckTCP
		check.Connects = 0
	}
}
