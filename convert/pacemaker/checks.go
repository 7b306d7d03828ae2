package pacemaker

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
)

// sensorAttribute describes the node attribute that a sensor (ping, pingd or ethmonitor) sets. Its
// value is multiplier times the number of healthy subjects.
type sensorAttribute struct {
	attribute  string
	subjects   []string // hosts, or an interface
	multiplier int
}

func sensorOf(p *primitive) sensorAttribute {
	g := sensorAttribute{
		attribute:  cmp.Or(p.params.get("name"), "pingd"),
		subjects:   strings.Fields(p.params.get("host_list")),
		multiplier: max(p.params.score(1, "multiplier"), 1),
	}
	if p.agentType() == "ethmonitor" {
		g.subjects = []string{p.params.get("interface")}
		g.attribute = cmp.Or(p.params.get("name"), "ethmonitor-"+g.subjects[0])
	}
	return g
}

// scoredCheck is a check that a group needs, with the scores of a node where the check passes and fails.
type scoredCheck struct {
	*element
	check       string
	pass, fails int
	ranks       bool // the check is one of several that count hosts
}

// convertSensorRule converts a rule about a sensor, by evaluating it for each number of failed hosts.
func (c *converter) convertSensorRule(rule *element, v evaluation, subjects []side) {
	p := v.sensor
	hosts := sensorOf(v.sensor).subjects
	var scores []int // by the number of hosts that fail
	for v.failed = 0; v.failed <= len(hosts); v.failed++ {
		points, _ := v.score(rule)
		scores = append(scores, points)
	}

	var needs []scoredCheck
	switch best, worst := scores[0], scores[len(hosts)]; {
	case best <= worst:
		c.dropElement(rule, fmt.Sprintf("%s, which does not prefer the nodes where %s passes", rule, p.id),
			"add a [checks.NAME] to the group's needs")
	case slices.ContainsFunc(scores, func(s int) bool { return s != best && s != worst }):
		for _, host := range hosts {
			needs = append(needs, scoredCheck{rule, c.addSensorCheck(p, "-"+host, []string{host}, 1),
				(best - worst) / len(hosts), 0, true})
		}
	default:
		minHealthy := len(hosts) - slices.Index(scores, worst) + 1
		suffix := ""
		if minHealthy > 1 {
			suffix = "-" + strconv.Itoa(minHealthy)
		}
		needs = []scoredCheck{{rule, c.addSensorCheck(p, suffix, hosts, minHealthy), best, worst, false}}
	}
	for _, s := range subjects {
		for _, l := range s.groups() {
			l.scoredChecks = append(l.scoredChecks, needs...)
		}
	}
}

// convertScoredChecks turns the scores of a group's checks into needs. Its location scores must be complete.
func (c *converter) convertScoredChecks(l *havenGroup) {
	best := l.scores[l.Nodes[0]]
	worst := l.scores[l.Nodes[len(l.Nodes)-1]]
	for _, s := range l.scoredChecks {
		need := config.Need{Check: s.check}
		loss := s.pass - s.fails
		sumTurnsNegative := addScores(best, l.stickiness) < loss && s.pass < infinity
		switch {
		case s.fails == -infinity, !s.ranks && sumTurnsNegative:
			need.Strict = true
		case loss <= best-worst+l.stickiness && s.pass < infinity:
			need.Weight = min(max(loss, 1), config.MaxNeedWeight)
			c.warn(s.element, fmt.Sprintf("the score of %s is too low to move group %s in every case, so it becomes a weight, "+
				"which takes precedence over the node order, and moves a running group only with auto_failback", s.element, l.Name),
				"set move_by_weight = true if a failing check should always move the group")
		case s.ranks:
			need.Weight = min(loss, config.MaxNeedWeight)
			l.MoveByWeight = true
		}
		l.addNeed(need)
	}
}

// addNeed adds a need, or makes an existing need stronger.
func (l *havenGroup) addNeed(n config.Need) {
	if i := slices.IndexFunc(l.Needs, func(o config.Need) bool { return o.Check == n.Check }); i >= 0 {
		l.Needs[i].Strict = l.Needs[i].Strict || n.Strict
		l.Needs[i].Weight = min(l.Needs[i].Weight, n.Weight)
	} else {
		l.Needs = append(l.Needs, n)
	}
}

// pingScript succeeds if at least $1 of the hosts after $3 answer one of $2 requests, each within $3 seconds.
const pingScript = `left=$1 tries=$2 wait=$3; shift 3; for host; do ping -nq -c1 -w$((tries*wait)) "$host" && left=$((left-1)); ` +
	`[ $left -gt 0 ] || exit 0; done; exit 1`

// addSensorCheck adds a check that passes if at least minHealthy of the subjects are healthy, and returns its name.
func (c *converter) addSensorCheck(p *primitive, suffix string, subjects []string, minHealthy int) string {
	s := config.ServiceCheck{Name: config.SanitizeName(p.id + suffix), HealthCheck: c.baseCheck(p)}
	if p.agentType() == "ethmonitor" {
		s.Type = config.CheckInterface
		s.Subject = subjects[0]
		c.warn(p.element, fmt.Sprintf("%s becomes a carrier check on %s, which does not test for traffic", p.id,
			s.Subject), "add a ping check to test that traffic passes")
		p.consumeAll()
		return c.addCheck(p, s)
	}

	// A change counts when it has lasted for dampen.
	dampen := cmp.Or(c.readDuration(p.params.find("dampen"), "value"), 5*time.Second)
	s.Interval = min(s.Interval, max(dampen, time.Second))
	s.Fall = min(1+int(dampen/s.Interval), 100)
	s.Rise = s.Fall
	tries := cmp.Or(max(p.params.score(0, "attempts"), 0), 3)
	wait := cmp.Or(int(c.readDuration(p.params.find("timeout"), "value").Seconds()), 2)
	s.Type = config.CheckPing
	s.Timeout = time.Duration(min(tries*wait, int(config.MaxCheckTimeout.Seconds()))) * time.Second
	p.params.find("debug", "pidfile", "use_fping")
	for _, host := range subjects {
		if a, err := netip.ParseAddr(host); err == nil && (s.Addresses == nil || a.Is4() == s.Addresses[0].Is4()) {
			s.Addresses = append(s.Addresses, a)
		}
	}

	// The native check takes only addresses of one family, and passes on a single reply.
	if minHealthy > 1 || len(s.Addresses) < len(subjects) {
		s.Type = config.CheckExec
		s.Addresses = nil
		s.Convention = config.ConventionPlain
		s.User = "root"
		s.Timeout = min(s.Timeout*time.Duration(len(subjects))+time.Second, config.MaxCheckTimeout)
		s.Command = append([]string{"/bin/sh", "-c", pingScript, "ping", strconv.Itoa(minHealthy), strconv.Itoa(tries),
			strconv.Itoa(wait)}, subjects...)
	}
	return c.addCheck(p, s)
}

// baseCheck returns a check that is as frequent as the primitive's monitor.
func (c *converter) baseCheck(p *primitive) config.HealthCheck {
	interval := cmp.Or(c.readDuration(c.findOperation(p, "monitor").element, "interval"), config.DefaultCheckInterval)
	return config.HealthCheck{
		Interval: min(max(interval, time.Second), time.Hour),
		Timeout:  config.DefaultCheckTimeout,
		Fall:     1,
		Rise:     1,
	}
}

// addCheck adds the check that stands for a primitive, and returns its name. A check has no operations, and
// is not placed.
func (c *converter) addCheck(p *primitive, s config.ServiceCheck) string {
	if _, exists := c.Cluster.ServiceCheck(s.Name); !exists {
		c.Cluster.Checks = append(c.Cluster.Checks, s)
	}
	p.checked = true
	p.consumeRuntimeSettings()
	return s.Name
}
