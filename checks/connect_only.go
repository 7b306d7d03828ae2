package checks

import "haven/config"

// prepareConnectOnly returns the connect-only probe that runs between
// full probes. For UDP it is a ping.
func prepareConnectOnly(t Target, o Options) (Probe, error) {
	switch t.Check.Type {
	case config.CheckUDP, config.CheckDNS:
		return preparePing(t, o)
	case config.CheckPing, config.CheckExec, config.CheckOn, config.CheckOff:
		return Prepare(t, o) // there is nothing simpler
	}
	return prepareTCP(t, o)
}
