package main

import (
	"errors"
	"fmt"
	"time"
)

const (
	// takeoverMargin is what a failover may take beyond deadtime and the service's start: an election, a probe for the
	// virtual IP, and the delays of a busy machine.
	takeoverMargin = 2 * time.Second
	// tolerance is the error of a comparison. After an outage, the client's kernel repeats its ARP request only once a
	// second, and a request that waits for its answer is given up after patience. Either can hit one side alone.
	tolerance = time.Second + patience
	// maxOverlap is how long two instances may run that both reach the network.
	maxOverlap = 5 * time.Second
)

// outcome is what a step has done to one service.
type outcome struct {
	service         service
	start           time.Duration // how long the service takes to start
	cluster, single answers
	// isRestarted means that the owner has stopped the service or its helper and started it again, while both kept
	// running on the single server.
	isRestarted bool
}

// allowance is by how much the cluster's downtime may exceed that of the single server.
func (o outcome) allowance(faults int) time.Duration {
	failover := deadtime + takeoverMargin + o.start
	return time.Duration(faults)*failover + tolerance
}

// evidence is what the client and the machines show of a step.
type evidence struct {
	outcomes []outcome
	// These count the jobs that were ended early.
	endedInCluster, endedOnSingle int
	overlap                       time.Duration // of the shop
}

// judge returns an error for each way in which the cluster was worse than the single server.
func (s step) judge(e evidence) error {
	var breaches []error
	breach := func(format string, args ...any) { breaches = append(breaches, fmt.Errorf(format, args...)) }
	for _, o := range e.outcomes {
		name := o.service.name
		if cluster, single := o.cluster.downtime(), o.single.downtime(); cluster > single+o.allowance(s.faults) {
			breach("%s was down for %.1f s, and for %.1f s on the single server; %.1f s more are allowed",
				name, cluster.Seconds(), single.Seconds(), o.allowance(s.faults).Seconds())
		}
		if o.isRestarted && !s.mayRestart {
			breach("a unit of %s was restarted on its node, and kept running on the single server", name)
		}
		if moves := o.cluster.moves(); s.maxMoves > 0 && moves > s.maxMoves {
			breach("%s has moved %d times, and %d moves are allowed", name, moves, s.maxMoves)
		}
	}
	if e.endedInCluster > e.endedOnSingle {
		breach("a job was ended that has completed on the single server")
	}
	if s.limitsOverlap && e.overlap > maxOverlap {
		breach("both nodes have run the shop for %.1f s, and %.1f s are allowed", e.overlap.Seconds(), maxOverlap.Seconds())
	}
	return errors.Join(breaches...)
}
