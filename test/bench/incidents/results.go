package main

import "slices"

// row has the outcome of each run of an incident, by the name of the setup.
type row map[string][]outcome

// hasRuns reports whether each of the setups has been measured that often.
func (r row) hasRuns(chosen []setup, runs int) bool {
	return !slices.ContainsFunc(chosen, func(s setup) bool { return len(r[s.name]) != runs })
}

// results has the rows, by the name of the incident.
type results map[string]row

func (r results) add(incident, setup string, runs ...outcome) {
	if r[incident] == nil {
		r[incident] = row{}
	}
	r[incident][setup] = append(r[incident][setup], runs...)
}

// addRuns adds the runs of some incidents from other results.
func (r results) addRuns(other results, chosen []incident) {
	for _, i := range chosen {
		for setup, runs := range other[i.name] {
			r.add(i.name, setup, runs...)
		}
	}
}

// incidents returns the incidents that have a row, in the order of the tables.
func (r results) incidents() []incident {
	return slices.DeleteFunc(slices.Clone(incidents), func(i incident) bool { return r[i.name] == nil })
}

// complete returns the rows in which all setups have that many runs.
func (r results) complete(runs int) results {
	complete := results{}
	for _, i := range incidents {
		if r[i.name].hasRuns(setups, runs) {
			complete[i.name] = r[i.name]
		}
	}
	return complete
}

// missing returns the names of the chosen incidents in which a chosen setup lacks a run.
func (r results) missing(chosenIncidents []incident, chosenSetups []setup, runs int) []string {
	var names []string
	for _, i := range chosenIncidents {
		if !r[i.name].hasRuns(chosenSetups, runs) {
			names = append(names, i.name)
		}
	}
	return names
}

// median returns the downtime of a cell, which must have a run.
func (r results) median(i incident, s setup) downtime { return median(r[i.name][s.name]).downtime }

// total sums the medians of a setup. The rows must be complete.
func (r results) total(s setup) downtime {
	var sum downtime
	for _, i := range r.incidents() {
		sum = sum.plus(r.median(i, s))
	}
	return sum
}

// unavoidable sums what no setup of a comparison can avoid in the incidents that have a row.
func (r results) unavoidable(c comparison) downtime {
	var sum downtime
	for _, i := range r.incidents() {
		sum = sum.plus(c.unavoidable(i))
	}
	return sum
}

func (r results) avoidable(c comparison, s setup) downtime { return r.total(s).minus(r.unavoidable(c)) }

// ratio divides Haven's avoidable time by that of the peer which has the least of it in this figure. There is no ratio
// if that peer has none.
func (r results) ratio(c comparison, of figure) (ratio float64, exists bool) {
	var peers []ticks
	for _, peer := range c.peers {
		peers = append(peers, of(r.avoidable(c, peer)))
	}
	better := slices.Min(peers)
	if better <= 0 {
		return 0, false
	}
	return float64(of(r.avoidable(c, c.haven))) / float64(better), true
}

func (r results) withoutFalseAlarms() results {
	rest := results{}
	for _, i := range r.incidents() {
		if !i.isFalseAlarm {
			rest[i.name] = r[i.name]
		}
	}
	return rest
}
