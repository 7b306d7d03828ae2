package keepalived

import (
	"bytes"
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"haven/config"
)

// A script runs unchanged. Its text is only searched for hints, in whichever copies are at hand: the nodes' own copies
// may differ, and are examined by the plan's preflight.

// readScript converts a vrrp_script. It becomes a native check only if its command means exactly the same.
func (r *reader) readScript(s *statement, t *tracker) bool {
	p := r.readProgram(s.last("script"), s.last("user"))
	if p == nil {
		r.warn(s.place, fmt.Sprintf("vrrp_script %s has no script: it is omitted", s.word(1)), `use script "killall -0 haproxy"`)
		return false
	}
	t.program = p
	t.Interval = min(max(r.readDuration(s.last("interval"), time.Second), 100*time.Millisecond), 24*time.Hour)
	t.Timeout = min(max(r.readDuration(s.last("timeout"), t.Interval), 10*time.Millisecond), config.MaxCheckTimeout)
	t.Fall = r.readInt(s.last("fall"), 1, 1, 1000)
	t.Rise = r.readInt(s.last("rise"), 1, 1, 1000)
	t.native = p.native()
	if test := keepalivedTest.FindString(p.bareCommand()); test != "" {
		if test == p.bareCommand() {
			r.warnTracksKeepalived(t)
			return false
		}
		r.warn(p.place, fmt.Sprintf("vrrp_script %s also tests whether keepalived is running, which it is not after the migration", t.Name),
			"remove that test from the command, and convert again")
	}
	// Without a weight, the operator would have noticed: no node would have the addresses.
	if t.weight != 0 && strings.HasPrefix(p.bareCommand(), "pidof ") {
		r.warn(p.place, "Debian 12's keepalived follows the link from pidof to killall5, so this check always fails there. In Haven it works", "")
	}
	return true
}

// keepalivedTest matches a command that succeeds only while keepalived is running.
var keepalivedTest = regexp.MustCompile(`\b(?:(?:(?:killall|pkill)(?: -\w+)* (?:-0|-s ?0)|pidof|pgrep|ps|systemctl(?: -[\w-]+)* (?:is-active|status))` +
	`(?: -[\w-]+)* keepalived(?:\.service)?(?: -[\w-]+)*|service keepalived status)(?:$|[\s;|&)])`)

// warnTracksKeepalived reports the omission of a tracker that always passed under keepalived, and never would under Haven.
func (r *reader) warnTracksKeepalived(t *tracker) {
	r.warn(t.place, fmt.Sprintf("%s %s tests whether keepalived itself is running, so it would always fail after the migration: "+
		"it is omitted, and so is its weight", t.keyword, t.Name), "if the virtual IPs should follow a service, check that service instead")
}

// restartAllowance is added to the timeout of a script that sleeps, which it usually does after restarting a service.
const restartAllowance = 3 * time.Second

// setExecCheck makes c run a program as keepalived did.
func (r *reader) setExecCheck(p *program, c *config.HealthCheck) {
	c.User = p.user
	c.Command = p.argv
	c.Daemonizes = p.shell || len(p.scripts()) > 0 // the script may restart a service
	if sleeps := r.totalSleep(p); sleeps >= c.Timeout {
		before := c.Timeout
		c.Timeout = min(c.Timeout+sleeps+restartAllowance, config.MaxCheckTimeout)
		r.warn(p.place, fmt.Sprintf("the script may sleep for %s. keepalived kills it after %s and counts a failure; Haven waits %s for its result",
			config.FormatDuration(sleeps), config.FormatDuration(before), config.FormatDuration(c.Timeout)), "")
	}
}

var (
	absolutePath = regexp.MustCompile(`(?:^|[\s;&|('"])(/[\w./+@-]+)`)
	// systemPath matches a path at which users do not put their scripts.
	systemPath = regexp.MustCompile(`^(/usr)?/s?bin/[^./_]+$|/init\.d/|^(/var)?/(dev|proc|run|sys)/`)
	comment    = regexp.MustCompile(`(?m)(?:^|\s)#.*`)
	sleep      = regexp.MustCompile(`\bsleep +([\d.]+)([smh]?)\b`)
)

// scripts returns the paths in a command that may be the operator's scripts.
func (p *program) scripts() (paths []string) {
	for _, m := range absolutePath.FindAllStringSubmatch(strings.Join(p.argv, " "), -1) {
		if !systemPath.MatchString(m[1]) {
			paths = append(paths, m[1])
		}
	}
	return paths
}

// scriptTexts returns each copy of a program's scripts, without comments: the one at its path, and those
// beside the nodes' files.
func (r *reader) scriptTexts(p *program) (texts []string) {
	for _, path := range p.scripts() {
		copies := []string{path}
		for _, dir := range r.dirs {
			copies = append(copies, filepath.Join(dir, strings.TrimPrefix(path, configDir)), filepath.Join(dir, filepath.Base(path)))
		}
		for _, file := range copies {
			text, err := config.ReadLimited(file)
			if err == nil && bytes.IndexByte(text, 0) < 0 {
				texts = append(texts, comment.ReplaceAllString(string(text), ""))
			}
		}
	}
	return texts
}

// totalSleep adds up the sleep commands of a program, each once.
func (r *reader) totalSleep(p *program) (longest time.Duration) {
	for _, text := range append(r.scriptTexts(p), strings.Join(p.argv, " ")) {
		var sum time.Duration
		for _, m := range sleep.FindAllStringSubmatch(text, -1) {
			d, _ := time.ParseDuration(m[1] + cmp.Or(m[2], "s")) // what is no duration counts as 0
			sum += min(d, time.Hour)
		}
		longest = max(longest, sum)
	}
	return longest
}
