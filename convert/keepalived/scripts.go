package keepalived

import (
	"fmt"
	"time"

	"haven/config"
)

// readScript converts a vrrp_script. It becomes a native check only if that means exactly the same; any
// other runs as it did.
func (r *reader) readScript(s *statement, t *tracker) bool {
	p := r.readProgram(s.last("script"))
	if p == nil {
		r.warn(s.place, fmt.Sprintf("vrrp_script %s has no script: it is omitted", s.word(1)), `use script "killall -0 haproxy"`)
		return false
	}
	if u := s.last("user"); u != nil {
		r.setUser(p, u.words[1:])
	}
	interval := min(max(r.readDuration(s.last("interval"), time.Second), 100*time.Millisecond), 24*time.Hour)
	timeout := min(max(r.readDuration(s.last("timeout"), interval), 10*time.Millisecond), config.MaxCheckTimeout)
	t.program = p
	t.Interval = interval
	t.Timeout = timeout
	t.Fall = r.readInt(s.last("fall"), 1, 1, 1000)
	t.Rise = r.readInt(s.last("rise"), 1, 1, 1000)
	t.native, _ = p.native()
	if programName(p.argv) == "pidof" {
		r.warn(p.place, "Debian 12's keepalived follows the link from pidof to killall5, so this check always fails there. In Haven it works", "")
	}
	return true
}

// setExecCheck makes c run a program as keepalived did, and reports whether the program stops keepalived.
func (r *reader) setExecCheck(p *program, c *config.HealthCheck) (stops bool) {
	c.Type = config.CheckExec
	c.User = p.user
	if c.Convention == "" {
		c.Convention = config.ConventionPlain
	}
	c.Command, stops = r.rewriteProgram(p, checkReplacements)
	c.Daemonizes = scriptOf(p.argv, p.place.File) != nil // it may restart a service
	if p.user == "root" && len(r.scriptUser) == 0 {
		r.warn(p.place, "checks run as root, as they do in keepalived where there is no user keepalived_script; "+
			"but Haven refuses a program that another user can change",
			`set user = "nobody" for each check that does not need root, and run haven configure verify on the nodes`)
	}
	if sleeps := p.totalSleep(); sleeps >= c.Timeout {
		before := c.Timeout
		c.Timeout = min(c.Timeout+sleeps+restartAllowance, config.MaxCheckTimeout)
		r.warn(p.place, fmt.Sprintf("the script may sleep for %s. keepalived kills it after %s and counts a failure; Haven waits %s for its result",
			config.FormatDuration(sleeps), config.FormatDuration(before), config.FormatDuration(c.Timeout)), "")
	}
	return stops
}

// restartAllowance is added to the timeout of a script that sleeps, which it usually does after restarting a service.
const restartAllowance = 3 * time.Second
