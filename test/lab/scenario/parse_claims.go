package scenario

import (
	"slices"
	"strings"
)

func (r *reader) expect(measure string) action {
	step := expectStep{measure: measure}
	switch {
	case r.accept("within"):
		step.within = r.duration()
	case measure == "" && r.accept("for"):
		step.duration = r.duration()
	case measure != "":
		r.fail("", "a measurement needs a limit", "measure "+measure+" within 15s …")
	}
	step.claim = r.claim()
	return step
}

const claimSyntax = "group G runs on HOSTS; group G runs nowhere; group G is STATE; HOSTS online; " +
	"HOST is off; HOST: COMMAND [prints TEXT]; NAME ends|fails|goes on|prints TEXT"

// claim parses the CLAIM of expect and measure.
//
//nolint:gocyclo // one case for each form of claim
func (r *reader) claim() claim {
	if r.failed {
		return nil
	}
	if head, script, ok := r.splitAtColon(); ok && slices.Contains(r.scenario.Topology.Hosts(), head[0]) {
		r.words = head[1:]
		return r.commandClaim(head[0], script)
	}
	first := r.word("what is expected")
	_, job := r.jobs[first]
	switch {
	case first == "group":
		c := groupClaim{group: r.word("a group")}
		switch {
		case r.accept("runs") && r.accept("on"):
			c.owners = r.hosts(r.word("a host"))
			return c
		case slices.Equal(r.words, []string{"nowhere"}): // "runs" was read
			r.words = nil
			return c
		case r.accept("is"):
			c.state = r.word("a state")
			return c
		}
	case job && r.accept("ends"):
		return jobClaim{name: first, verb: "ends"}
	case job && r.accept("fails"):
		return jobClaim{name: first, verb: "fails"}
	case job && r.accept("goes") && r.accept("on"):
		return jobClaim{name: first, verb: "goes on"}
	case job && r.accept("prints"):
		return jobClaim{name: first, verb: "prints", text: strings.Join(r.rest("a text"), " ")}
	case r.accept("online"):
		return onlineClaim{r.members(first)}
	case r.accept("is") && r.accept("off"):
		return offClaim{r.host(first)}
	}
	r.fail(first, "unknown claim", claimSyntax)
	return nil
}

func (r *reader) commandClaim(host, script string) claim {
	c := commandClaim{host: host, command: command{code: r.exitCode()}}
	if script == "" {
		script = "set -e\n" + r.block("the command")
	} else if i := strings.LastIndex(script, " prints "); i >= 0 {
		c.text = strings.TrimSpace(script[i+len(" prints "):])
		script = strings.TrimSpace(script[:i])
		if c.command.code == 0 {
			c.command.code = anyCode
		}
	}
	c.command.script = script
	return c
}
