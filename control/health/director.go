package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/director/status"
	"haven/internal/diag"
	"haven/problem"
)

// assessDirector reports the problems of a director. It ignores drained, disabled and unchecked servers.
func (a *assessment) assessDirector(d status.Director) {
	report := func(level problem.Level, headline, cause string, output api.Output) {
		a.report(problem.Problem{Level: level, Headline: headline, Cause: cause, Output: output, Fix: "haven ipvs status " + d.Name})
	}
	if d.Error != "" {
		report(problem.Warn, headline("director %s has an error on %s", d.Name, a.status.Node), d.Error, d.Output)
	}
	if d.Sync != nil && d.Sync.Error != "" {
		report(problem.Warn, headline("director %s is not synchronizing connections on %s", d.Name, a.status.Node), d.Sync.Error, "")
	}
	for _, v := range d.Services {
		switch {
		case !d.Role.InTable():
		case v.FallbackInUse:
			report(problem.Warn, headline("director %s is using the fallback server %s for %s", d.Name, v.Fallback, v.Virtual.String()),
				belowQuorumReason(v), "")
		case v.QuorumLost:
			report(problem.Crit, headline("director %s has no server available for %s", d.Name, v.Virtual.String()),
				belowQuorumReason(v), "")
		}
	}

	down, outputs := downServers(d)
	if len(down) == 0 {
		return
	}
	where := ""
	if !d.Role.InTable() {
		where = ", as seen from " + a.status.Node
	}
	report(problem.Warn, headline("director %s has %d of %d servers down%s", d.Name, len(down), d.Count().Servers, where),
		lines(truncate(down)...), api.Output(lines(truncate(outputs)...)))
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

// downServers lists the servers that are down, with reasons and outputs, except drained and disabled ones.
func downServers(d status.Director) (down, outputs []string) {
	var named []string
	for _, v := range d.Services {
		for _, r := range v.Servers {
			name := serverText(r)
			if r.State != status.ServerDown || r.Ordered != "" || slices.Contains(named, name) {
				continue
			}
			named = append(named, name)
			down = append(down, name+detail(r.Reason))
			if r.Output != "" {
				outputs = append(outputs, diag.Join(name, r.Output))
			}
		}
	}
	return down, outputs
}

func serverText(r status.Server) string {
	if r.Address.Port() == 0 {
		return r.Address.Addr().String()
	}
	return r.Address.String()
}
