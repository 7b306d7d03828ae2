package scenario

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"haven/internal/process"
)

// followStep executes the migration plan that `haven convert` has printed on standard error.
type followStep struct {
	host, file string
	rollback   bool          // the plan's rollback part
	pause      time.Duration // after each node's part of a step
	stops      string        // a command must fail and print this; empty: all must succeed
}

func readFollow(r *reader) action {
	step := followStep{host: r.host(r.word("a host")), file: r.target(), rollback: r.accept("back")}
	if r.accept("pausing") {
		step.pause = r.duration()
	}
	if r.accept("stops") {
		step.stops = strings.Join(r.rest("what the failing command prints"), " ")
	}
	return step
}

// instruction is a numbered step of a plan.
type instruction struct {
	text     string
	hosts    []string
	commands []string
}

var planStepPattern = regexp.MustCompile(`^ ?\d+\. On (.+?): `)

// parsePlan parses the part of a plan that has this title. It uses the human-readable text, since
// that is what operators follow.
func parsePlan(text, title, here string) []instruction {
	var all []instruction
	_, text, _ = strings.Cut("\n"+text, "\n"+title)
	text, _, _ = strings.Cut(text, "\n"+rollbackTitle)
	for line := range strings.SplitSeq(text, "\n") {
		if m := planStepPattern.FindStringSubmatch(line); m != nil {
			hosts := strings.NewReplacer("this machine", here, " and ", " ", ", ", " ").Replace(m[1])
			all = append(all, instruction{text: line, hosts: strings.Fields(hosts)})
		} else if command, ok := strings.CutPrefix(line, "      "); ok && len(all) > 0 {
			all[len(all)-1].commands = append(all[len(all)-1].commands, command)
		}
	}
	return all
}

// The titles of a plan's parts.
const (
	planTitle     = "Migration plan"
	rollbackTitle = "Rollback"
)

func (pb *playback) follow(ctx context.Context, s followStep) error {
	err := pb.runPlan(ctx, s)
	switch {
	case s.stops == "":
		return err
	case err == nil:
		return errors.New("the plan has completed")
	case !strings.Contains(err.Error(), s.stops):
		return fmt.Errorf("the plan has stopped for another reason: %w", err)
	}
	return nil
}

// runPlan runs each command by itself, on one node after the other, and prints it.
func (pb *playback) runPlan(ctx context.Context, s followStep) error {
	text, err := pb.read(ctx, s.host, s.file)
	if err != nil {
		return err
	}
	title := planTitle
	if s.rollback {
		title = rollbackTitle
	}
	all := parsePlan(text, title, s.host)
	if len(all) == 0 {
		return fmt.Errorf("%s has no steps below %q%s", s.file, title, describeOutput(text))
	}
	if err := pb.allowSSH(ctx, s.host); err != nil {
		return fmt.Errorf("let root log in on all nodes (packages openssh-server): %w", err)
	}

	for _, i := range all {
		fmt.Fprintf(pb.player.Out, "\n%8.2f    %s", time.Since(pb.began).Seconds(), i.text)
		if len(i.commands) == 0 {
			return errors.New("that step is work by hand")
		}
		for _, host := range i.hosts {
			for _, line := range i.commands {
				fmt.Fprintf(pb.player.Out, "\n%8.2f        %s# %s", time.Since(pb.began).Seconds(), host, line)
				if err := pb.shell(ctx, []string{host}, command{script: "cd /root; " + line}, 5*time.Minute); err != nil {
					return err
				}
			}
			if err := process.Pause(ctx, s.pause); err != nil {
				return err
			}
		}
	}
	return nil
}

// allowSSH lets root of the host and of all nodes log in on all nodes, as operators can.
func (pb *playback) allowSSH(ctx context.Context, host string) error {
	const key = "/root/.ssh/id_ed25519"
	if pb.sshReady {
		return nil
	}
	pb.sshReady = true
	members := pb.scenario.Topology.Members()

	generate := command{script: "mkdir -p /root/.ssh && ssh-keygen -q -t ed25519 -N '' -f " + key}
	if err := pb.shell(ctx, []string{host}, generate, defaultTimeout); err != nil {
		return err
	}
	if err := pb.copy(ctx, copyStep{hosts: members, path: key, host: host, from: key}); err != nil {
		return err
	}

	// The default key exchange takes a tenth of a second of processor time.
	const options = "StrictHostKeyChecking accept-new\nKexAlgorithms curve25519-sha256\n"
	err := pb.forEachHost(pb.scenario.Topology.Hosts(), func(h Host) error {
		return h.Put(ctx, "/root/.ssh/config", []byte(options), 0o600)
	})
	if err != nil {
		return err
	}

	authorize := command{script: "ssh-keygen -y -f " + key + " >/root/.ssh/authorized_keys && systemctl start ssh"}
	return pb.shell(ctx, members, authorize, defaultTimeout)
}
