package postgresql

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/postgresql/internal/pgconf"
)

// networksSetting is in postgresql.conf, so that a copy or an upgrade takes it along with listen_addresses. The server
// accepts any name with a dot (PostgreSQL, "Customized Options").
const networksSetting = "haven.networks"

var _ database.Listener = (*server)(nil)

// Listening implements database.Listener.
func (s *server) Listening(context.Context) (database.Listening, error) {
	l, err := s.locate()
	if err != nil {
		return database.Listening{}, err
	}
	networks, isLimited := l.settings[networksSetting]
	return database.Listening{
		Ports:     []uint16{uint16(cmp.Or(s.port.Load(), defaultPort))},
		Hosts:     listenAddresses(l.settings),
		IsLimited: isLimited,
		Networks:  networks.Value,
		Limit: func(networks string) database.Setting {
			line := pgconf.FormatLine(networksSetting, networks) + " " + database.NetworksComment
			return database.Setting{File: l.config, Line: line}
		},
	}, nil
}

func listenAddresses(set pgconf.Settings) []string {
	return strings.FieldsFunc(set["listen_addresses"].Value, func(r rune) bool { return r == ',' || r == ' ' })
}

// listensOnAllLinks reports whether the server listens on all of this node's links.
func (s *server) listensOnAllLinks(set pgconf.Settings) bool {
	listed := listenAddresses(set)
	for _, p := range s.Peers {
		for _, a := range p.Addresses {
			wildcard := "::"
			if a.Is4() {
				wildcard = "0.0.0.0"
			}
			covers := func(entry string) bool { return entry == "*" || entry == wildcard || entry == a.String() }
			if p.Node == s.Node && !slices.ContainsFunc(listed, covers) {
				return false
			}
		}
	}
	return true
}
