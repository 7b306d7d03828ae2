package mysql

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
)

// The networks of a server are in a section that only Haven reads, because the server would reject the option.
const (
	havenSection   = "haven"
	networksOption = "networks"
)

var _ database.Listener = (*server)(nil)

// Listening implements database.Listener.
func (s *server) Listening(context.Context) (database.Listening, error) {
	o, err := s.readOptions()
	if err != nil {
		return database.Listening{}, err
	}
	l := database.Listening{
		Ports: []uint16{o.port()},
		Limit: func(networks string) database.Setting {
			// The last line returns to the section of Haven's other lines.
			line := fmt.Sprintf("[%s%s]\n%s = %q %s\n[%s]",
				havenSection, o.groupSuffix(), networksOption, networks, database.NetworksComment, o.section)
			return database.Setting{File: o.lastFile, Line: line}
		},
	}
	if o.networks != nil {
		l.IsLimited = true
		l.Networks = *o.networks
	}
	if extra, _ := strconv.ParseUint(o.get("extra_port"), 10, 16); extra != 0 { // it shares bind_address
		l.Ports = append(l.Ports, uint16(extra))
	}
	if !o.on("skip_networking") {
		l.Hosts = o.boundHosts()
	}
	return l, nil
}

func (o *options) boundHosts() []string {
	return strings.Split(cmp.Or(o.get("bind_address"), "*"), ",")
}

func (o *options) listensOn(addresses []netip.Addr) bool {
	bound := o.boundHosts()
	if slices.Contains(bound, "*") || slices.Contains(bound, "::") {
		return true
	}
	for _, a := range addresses {
		coveredByWildcard := a.Is4() && slices.Contains(bound, "0.0.0.0")
		if !coveredByWildcard && !slices.Contains(bound, a.String()) {
			return false
		}
	}
	return true
}
