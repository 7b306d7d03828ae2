package doctor

import (
	"cmp"
	"context"

	"haven/config"
	"haven/problem"
)

// kind is what the problems of one check or comparison have in common.
type kind struct {
	code   problem.Code
	level  problem.Level // Crit: a failover, or the next boot, takes a service down
	impact string        // what people see when the problem takes effect
}

// complete returns p as a problem of a node. It keeps a code, a level or an impact that p has already.
func (k kind) complete(node string, p problem.Problem) problem.Problem {
	p.Node = node
	p.Code = cmp.Or(p.Code, k.code)
	p.Level = cmp.Or(p.Level, k.level)
	p.Impact = cmp.Or(p.Impact, k.impact)
	return p
}

// check is one thing that can be wrong with a machine.
type check struct {
	kind
	// find returns what is wrong on a machine, with a fix for its system. It reports nothing that it cannot determine.
	// Several problems must differ in their Subject.
	find func(ctx context.Context, m *Machine) []problem.Problem
	// affects selects the groups that the findings would harm. A Surveyor runs the check only for those groups, or for
	// all groups if affects is nil.
	affects func(m *Machine, g *config.Group) bool
}

func (c check) run(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, p := range c.find(ctx, m) {
		found = append(found, c.complete(m.Node, p))
	}
	return found
}

const scriptFault problem.Code = "scripts"

// checks are ordered by how many outages they would have prevented.
var checks = []check{
	{find: checkNetworkd, kind: kindNetworkd},
	{find: checkNetworkManager, kind: kindNetworkManager},
	{find: checkConfiguration, kind: kindConfiguration},
	{find: checkScripts, kind: kindScripts},
	{find: checkTrials, kind: kindChecks},
	{find: checkOtherManagers, kind: kindManagers},
	{find: checkCloud, affects: usesNIC, kind: kindCloud},
	{find: checkDaemon, kind: kindDaemon},
	{find: checkConfinement, kind: kindConfinement},
	{find: checkSELinuxDomain, kind: kindSELinux},
	{find: checkHostname, kind: kindHostname},
	{find: checkNameResolution, kind: kindNames},
	{find: checkRPFilter, kind: kindFilter},
	{find: checkARPFlux, kind: kindNeighbours},
	{find: checkSourceRoutes, kind: kindSource},
	{find: checkMasquerade, kind: kindMasquerade},
	{find: checkRestartPolicies, kind: kindContainers},
	{find: checkShutdownOrder, kind: kindShutdown},
	{find: checkSharedNIC, kind: kindCable},
	{find: checkPauses, kind: kindPauses},
	{find: checkUpgrade, kind: kindUpgrade},
	{find: checkWatchdog, kind: kindWatchdog},
	{find: checkClock, kind: kindClock},
	{find: checkMonitoring, kind: kindSilence},
}
