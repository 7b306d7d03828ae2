package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/director/status"
)

// maxServersListed is how many servers a problem names.
const maxServersListed = 3

// assessDirector reports the problems of a director. It ignores drained, disabled and unchecked servers.
func (a *assessment) assessDirector(d status.Director) {
	fix := "haven ipvs status " + d.Name
	if d.Trouble != "" {
		a.add(Warn, fmt.Sprintf("director %s on %s: %s", d.Name, a.status.Node, d.Trouble), fix)
	}
	if d.Sync != nil && d.Sync.Trouble != "" {
		a.add(Warn, fmt.Sprintf("director %s on %s: connections are not synchronised: %s",
			d.Name, a.status.Node, d.Sync.Trouble), fix)
	}
	where := ""
	if !d.Role.InTable() {
		where = fmt.Sprintf(", as %s sees them", a.status.Node)
	}
	down := downServers(d)
	for _, v := range d.Services {
		switch {
		case !d.Role.InTable() || !v.QuorumLost && !v.FallbackInUse:
		case v.FallbackInUse:
			a.add(Warn, fmt.Sprintf("director %s: the fallback server %s serves %s: %s",
				d.Name, v.Fallback, v.Virtual, belowQuorumReason(v)), fix)
		default:
			a.add(Crit, fmt.Sprintf("director %s: no server is available for %s: %s",
				d.Name, v.Virtual, belowQuorumReason(v)), fix)
		}
	}
	if len(down) > 0 {
		a.add(Warn, fmt.Sprintf("director %s: %d of %d servers down%s: %s",
			d.Name, len(down), d.Count().Servers, where, strings.Join(truncateList(down), ", ")), fix)
	}
}

// belowQuorumReason explains why a service is below its quorum.
func belowQuorumReason(v status.Service) string {
	own := status.Director{Services: []status.Service{{Servers: v.Servers}}}
	text := own.Count().String()
	if v.Weight > 0 {
		text += fmt.Sprintf("; their weight is %d, below the quorum of %d", v.Weight, v.Quorum)
	}
	return text
}

// downServers lists the servers that are down, with reasons, except drained and disabled ones.
func downServers(d status.Director) []string {
	var named, down []string
	for _, v := range d.Services {
		for _, r := range v.Servers {
			name := serverText(r)
			if r.State != status.ServerDown || r.Ordered != "" || slices.Contains(named, name) {
				continue
			}
			named = append(named, name)
			if r.Reason != "" {
				name += " (" + r.Reason + ")"
			}
			down = append(down, name)
		}
	}
	return down
}

func serverText(r status.Server) string {
	if r.Address.Port() == 0 {
		return r.Address.Addr().String()
	}
	return r.Address.String()
}

func truncateList(list []string) []string {
	if more := len(list) - maxServersListed; more > 0 {
		return append(slices.Clone(list[:maxServersListed]), fmt.Sprintf("%d more", more))
	}
	return list
}
