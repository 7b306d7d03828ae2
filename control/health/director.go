package health

import (
	"fmt"
	"net/netip"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	serverDown = problem.Declare("server-down", problem.Kind{
		Meaning: "A real server of a director (a load balancer) fails its health check.",
		Advice: "Run `haven ipvs status` to see the error, and repair the server. Haven uses the server again when its check " +
			"passes.",
		Delay: problem.AtOnce,
		Hold:  shortHold,
	})
	directorNoServer = problem.Declare("director-no-server", problem.Kind{
		Meaning: "A virtual service of a director (a load balancer) has no real server available, or the total weight of the " +
			"available servers is below the configured `quorum`.",
		Advice: "Run `haven ipvs status` to see why the real servers are down. If all of them fail in the same way, suspect the " +
			"network or the health check. See [directors](../how-to/ipvs.md).",
		Delay: problem.AtOnce,
		Hold:  shortHold,
	})
	directorFallback = problem.Declare("director-fallback", problem.Kind{
		Meaning: "A virtual service of a director (a load balancer) is sending its clients to the fallback server, because too few " +
			"real servers are available.",
		Advice: "Run `haven ipvs status` to see which real servers are down and why, and repair them.",
		Delay:  problem.AtOnce,
		Hold:   shortHold,
	})
	directorError = problem.Declare("director-error", problem.Kind{
		Meaning: "A node cannot update the kernel's IPVS table for a director (a load balancer), or has refused an `ldirectord.cf` " +
			"that has an error.",
		Advice: "Run `haven ipvs status` on the node to see the error. For an error in `ldirectord.cf`, `haven configure verify` " +
			"shows the line.",
		Delay: problem.AtOnce,
	})
	directorNoSync = problem.Declare("director-no-sync", problem.Kind{
		Meaning: "A node cannot synchronize the IPVS connections of a director (a load balancer), so established connections may " +
			"break in a failover.",
		Advice: "Run `haven ipvs status` on the node to see the error, and check the interface in the director's `sync` setting.",
	})
)

// assessDirector reports the problems of a director. It ignores drained, disabled and unchecked servers.
func (a *assessment) assessDirector(d status.Director) {
	report := func(code problem.Code, part string, p problem.Problem) {
		p.Code = code
		p.Group = d.Group
		p.Resource = d.Name
		p.Part = part
		p.Level = max(p.Level, problem.Warn)
		p.Fix = "haven ipvs status " + phrase.Shell(d.Name)
		a.report(p)
	}
	self := a.status.Node
	here := problem.Subject{Node: self}
	if d.Error != "" {
		text := headline("director %s has an error on %s", d.Name, self)
		report(directorError, "", problem.Problem{Subject: here, Headline: text, Cause: d.Error, Output: d.Output})
	}
	if d.Sync != nil && d.Sync.Error != "" {
		text := headline("director %s is not synchronizing connections on %s", d.Name, self)
		report(directorNoSync, "", problem.Problem{Subject: here, Headline: text, Cause: d.Sync.Error})
	}
	for _, v := range d.Services {
		virtual := v.Virtual.String()
		switch {
		case !d.Role.InTable():
		case v.FallbackInUse:
			text := headline("director %s is using the fallback server %s for %s", d.Name, v.Fallback, virtual)
			report(directorFallback, virtual, problem.Problem{Headline: text, Cause: belowQuorumReason(v)})
		case v.QuorumLost:
			text := headline("director %s has no server available for %s", d.Name, virtual)
			report(directorNoServer, virtual, problem.Problem{Level: problem.Crit, Headline: text, Cause: belowQuorumReason(v)})
		}
	}

	down := downServers(d)
	count := d.Count().Servers
	where := ""
	if !d.Role.InTable() {
		where = ", as seen from " + self
	}
	for _, r := range down {
		name := api.ServerName(r.Address)
		p := problem.Problem{
			Headline: headline("director %s has %d of %d servers down%s", d.Name, len(down), count, where),
			Cause:    name + detail(r.Reason),
		}
		if r.Output != "" {
			p.Output = api.Output(diag.Join(name, r.Output))
		}
		report(serverDown, name, p)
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

// downServers returns the servers that are down, each once, except drained and disabled ones.
func downServers(d status.Director) (down []status.Server) {
	listed := map[netip.AddrPort]bool{}
	for _, v := range d.Services {
		for _, r := range v.Servers {
			if r.State == status.ServerDown && r.Override == "" && !listed[r.Address] {
				listed[r.Address] = true
				down = append(down, r)
			}
		}
	}
	return down
}
