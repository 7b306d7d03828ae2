package simulation

import (
	"cmp"
	"fmt"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control/health"
)

// release is a version of Haven on a simulated machine. An earlier one is today's core, which reports that release's
// cluster version, and uses its formats of messages and stores.
type release string

const (
	releaseCurrent release = ""
	release050     release = "0.5"
	release040     release = "0.4"
)

// number returns the version that the release's daemons announce.
func (r release) number() string { return cmp.Or(string(r), api.NewestVersion.String()) + ".0" }

// install replaces the programs of nodes. A running daemon keeps its release.
func (c *command) install() error {
	var r release
	switch word := c.next(); release(word) {
	case release040, release050:
		r = release(word)
	case "current":
	default:
		return fmt.Errorf("unknown release %q: use 0.4, 0.5 or current", word)
	}
	return forEachNode(func(n *node) error { n.installed = r; return nil })(c)
}

// applyRelease adapts the options of a starting daemon to the installed release.
func (n *node) applyRelease(opts *protocol.Options) {
	if n.installed != releaseCurrent {
		opts.Supports = api.OldestVersion
	}
	if n.running == release040 && n.installed != release040 {
		n.disk.stored.Identity.Format = protocol.StoreFormat040
		opts.Stored.Identity.Format = protocol.StoreFormat040
	}
	n.running = n.installed
}

// stampFormat gives a message the format of the daemon that sends it.
func (n *node) stampFormat(m *protocol.Message) {
	if n.running == release040 {
		m.Format = protocol.MessageFormat040
	}
}

// eventFor returns what a daemon makes of a message, or nil if it drops the message.
func (n *node) eventFor(m *protocol.Message) protocol.Event {
	isOld := m.Format == protocol.MessageFormat040
	switch {
	case isOld == (n.running == release040):
		return protocol.Received{Message: *m}
	case isOld:
		return protocol.OutdatedSender{Node: m.From, Decides: m.SenderDecides()}
	}
	return nil
}

func (p *player) version(words []string) error {
	s, err := p.state(words)
	if err != nil {
		return err
	}
	p.printf("cluster version %v", s.ClusterVersion)
	if upgrade, ok := health.UpgradeOf(*s); ok {
		p.printf("  %s", upgrade.Versions)
		p.printf("  next step: %s", upgrade.NextStep)
	}
	return nil
}
