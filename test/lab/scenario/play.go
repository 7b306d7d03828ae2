package scenario

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/config/key"
	"haven/internal/process"
	"haven/problem"
)

// Programs holds the files that are installed on nodes and witnesses.
type Programs struct {
	Havend, Haven []byte
	Unit          []byte // havend.service
}

// ReadPrograms reads the programs and the unit from the given paths.
func ReadPrograms(havend, haven, unit string) (p Programs, err error) {
	p.Unit, err = os.ReadFile(unit)
	if err == nil {
		err = p.read(havend, haven)
	}
	if err != nil {
		return p, fmt.Errorf("read the programs under test (make build): %w", err)
	}
	return p, nil
}

// read reads the daemon and the command line from the given paths.
func (p *Programs) read(havend, haven string) (err error) {
	p.Havend, err = os.ReadFile(havend)
	if err != nil {
		return err
	}
	p.Haven, err = os.ReadFile(haven)
	return err
}

// Player plays scenarios.
type Player struct {
	Programs Programs
	// Next is installed by `upgrade`; nil installs Programs.
	Next *Programs
	// Out is where each step is printed, with its time.
	Out io.Writer
	// Repository is the directory in which `copy` and `from` find their files; empty: the working directory.
	Repository string
	// MaxFailures is the number of failed steps that ends a scenario; 0 means 1. With more, one run of a
	// slow lab shows several faults.
	MaxFailures int

	built map[Program][]byte
}

// Play plays a scenario on a lab that was built from its topology. If a step
// fails, it prints the hosts' status and logs and returns an error that names
// the step.
func (p *Player) Play(ctx context.Context, s *Scenario, l Lab) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pb := &playback{
		player:      p,
		scenario:    s,
		lab:         l,
		began:       time.Now(),
		unreachable: map[string]bool{},
		jobs:        map[string]*job{},
	}
	defer pb.stopJobs()
	if err := pb.prepare(ctx); err != nil {
		return fmt.Errorf("prepare the hosts for %s: %w", s.File, err)
	}

	pb.lastAction = time.Now()
	var failures problem.List
	for _, step := range s.Steps {
		fmt.Fprintf(p.Out, "%8.2f  %s", time.Since(pb.began).Seconds(), step.summary())
		begin := time.Now()
		note, err := pb.runStep(ctx, step)
		if took := time.Since(begin); took > 50*time.Millisecond {
			fmt.Fprintf(p.Out, "  (%.2f s)", took.Seconds())
		}
		if note != "" {
			fmt.Fprintf(p.Out, "\n          => %s", note)
		}
		if err == nil {
			fmt.Fprintln(p.Out)
			continue
		}

		failure := problem.List{{
			File: s.File, Line: step.Line, Excerpt: step.Text,
			Headline: err.Error(),
		}}
		fmt.Fprintf(p.Out, "  FAILED\n%v\n", failure)
		failures = append(failures, failure...)
		if len(failures) >= p.MaxFailures || ctx.Err() != nil {
			break
		}
	}
	if len(failures) > 0 {
		pb.printDiagnostics()
		return failures
	}

	fmt.Fprintf(p.Out, "%8.2f  done\n", time.Since(pb.began).Seconds())
	for _, figure := range pb.measurements {
		fmt.Fprintf(p.Out, "          %s\n", figure)
	}
	return nil
}

// summary returns the step as one line, including the block of a run step.
func (s Step) summary() string {
	step, isRun := s.action.(runStep)
	if !isRun || !strings.HasSuffix(s.Text, ":") {
		return s.Text
	}
	_, body, _ := strings.Cut(step.command.script, "\n") // without "set -e"
	return s.Text + " " + strings.ReplaceAll(strings.TrimSpace(body), "\n", "; ")
}

// playback is the state of a running scenario.
type playback struct {
	player       *Player
	scenario     *Scenario
	lab          Lab
	first        Programs // with which the members have begun
	began        time.Time
	lastAction   time.Time       // start of the last step that was not an expectation
	unreachable  map[string]bool // hosts that are off or paused: they are not asked
	jobs         map[string]*job
	measurements []string
	sshReady     bool // root can log in on the nodes
}

// prepare installs the programs, the unit and the key.
func (pb *playback) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := pb.player.Build(ctx, pb.scenario); err != nil {
		return err
	}
	err := pb.forEachHost(pb.scenario.Topology.Hosts(), func(h Host) error {
		for _, p := range pb.scenario.Programs {
			if err := h.Put(ctx, programDir+p.Name(), pb.player.built[p], 0o755); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	pb.first, err = pb.player.firstPrograms(pb.scenario)
	if err != nil {
		return err
	}
	keys := key.Keys{key.New()}
	return pb.forEachHost(pb.scenario.Topology.Members(), func(h Host) error {
		if err := installPrograms(ctx, h, pb.first); err != nil {
			return err
		}
		if err := h.Put(ctx, unitFile, pb.first.Unit, 0o644); err != nil {
			return err
		}
		own := keys
		if slices.Contains(pb.scenario.Topology.Witnesses, h.Name()) {
			own = keys.Witness()
		}
		if err := h.Put(ctx, keyFile, own.Text(), 0o600); err != nil {
			return err
		}
		return run(ctx, h, command{script: enableDaemon}, "")
	})
}

func installPrograms(ctx context.Context, h Host, p Programs) error {
	if err := h.Put(ctx, havendFile, p.Havend, 0o755); err != nil {
		return err
	}
	return h.Put(ctx, havenFile, p.Haven, 0o755)
}

// forEachHost calls do for the named hosts in parallel.
func (pb *playback) forEachHost(names []string, do func(Host) error) error {
	failures := make([]error, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() {
			h, err := pb.lab.Host(name)
			if err == nil {
				err = do(h)
			}
			if err != nil {
				failures[i] = fmt.Errorf("%s: %w", name, err)
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

// run runs a command and checks its exit code and that its output contains
// text.
func run(ctx context.Context, h Host, c command, text string) error {
	out, code, err := h.Run(ctx, c.script)
	switch {
	case err != nil:
		return fmt.Errorf("it did not finish: %w%s", err, describeOutput(out))
	case c.code == anyFailure && code == 0:
		return fmt.Errorf("it should have failed, but succeeded%s", describeOutput(out))
	case c.code >= 0 && code != c.code:
		return fmt.Errorf("it ended with exit code %d instead of %d%s", code, c.code, describeOutput(out))
	case !strings.Contains(out, text):
		return fmt.Errorf("it did not print %q%s", text, describeOutput(out))
	}
	return checkHeadlines(c.script, out)
}

var (
	showsProblems = regexp.MustCompile(`\bhaven (?:status|doctor|link|database|drbd status)\b`)
	longHeadline  = regexp.MustCompile(`(?m)^(?:CRIT|WARN): .{95,}`)
)

// checkHeadlines fails if a command has printed a problem whose first line is longer than 100 characters.
func checkHeadlines(script, out string) error {
	if line := longHeadline.FindString(out); line != "" && showsProblems.MatchString(script) {
		return fmt.Errorf("it printed a headline of more than 100 characters: %s", line)
	}
	return nil
}

func describeOutput(text string) string {
	text = strings.TrimSpace(text)
	if text == "" {
		return "; it printed nothing"
	}
	return "; it printed:\n        " + strings.ReplaceAll(text, "\n", "\n        ")
}

// runStep executes one step. The note, if any, is printed below it.
func (pb *playback) runStep(ctx context.Context, s Step) (note string, err error) {
	switch do := s.action.(type) {
	case expectStep:
		return pb.expect(ctx, do)
	case stallStep:
		return pb.measureStall(ctx, do)
	case waitStep:
		if process.Pause(ctx, do.time) != nil {
			err = ctx.Err()
		}
		return "", err
	case jobStep:
		return "", pb.startJob(ctx, do)
	case endStep:
		pb.lastAction = time.Now()
		pb.jobs[do.name].stop()
		return "", nil
	}

	pb.lastAction = time.Now()
	switch do := s.action.(type) {
	case daemonStep:
		return "", pb.shell(ctx, do.hosts, command{script: do.script()}, defaultTimeout)
	case runStep:
		return "", pb.shell(ctx, do.hosts, do.command, do.timeout)
	case hostStep:
		return "", pb.runHostStep(ctx, do)
	case diskStep:
		return "", pb.forEachHost(do.hosts, do.applyTo)
	case freezeStep:
		return "", pb.forEachHost(do.hosts, func(h Host) error { return do.applyTo(ctx, h) })
	case orderStep:
		return "", pb.order(ctx, do)
	case fileStep:
		ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
		return "", pb.forEachHost(do.hosts, func(h Host) error { return h.Put(ctx, do.path, []byte(do.content), do.mode) })
	case followStep:
		return "", pb.follow(ctx, do)
	case copyStep:
		return "", pb.copy(ctx, do)
	}
	return "", fmt.Errorf("unknown step type %T", s.action)
}

// copy copies a file to hosts, from the repository or from another host.
func (pb *playback) copy(ctx context.Context, s copyStep) error {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	if s.host != "" {
		out, err := pb.read(ctx, s.host, s.from)
		if err != nil {
			return err
		}
		return pb.forEachHost(s.hosts, func(h Host) error { return h.Put(ctx, s.path, []byte(out), 0o600) })
	}
	from := filepath.Join(pb.player.Repository, s.from)
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return pb.forEachHost(s.hosts, func(h Host) error { return h.Put(ctx, s.path, content, info.Mode().Perm()) })
}

// read returns the text of a file on a host.
func (pb *playback) read(ctx context.Context, host, file string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	h, err := pb.lab.Host(host)
	if err != nil {
		return "", err
	}
	out, code, err := h.Run(ctx, "cat "+file)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d%s", code, describeOutput(out))
	}
	if err != nil {
		return "", fmt.Errorf("read %s on %s: %w", file, host, err)
	}
	return out, nil
}

func (pb *playback) shell(ctx context.Context, hosts []string, c command, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return pb.forEachHost(hosts, func(h Host) error { return run(ctx, h, c, "") })
}

// hostStepTimeout is long enough for an emulated machine to boot while the others are busy.
const hostStepTimeout = 5 * time.Minute

// runHostStep executes a hostStep.
func (pb *playback) runHostStep(ctx context.Context, s hostStep) error {
	ctx, cancel := context.WithTimeout(ctx, hostStepTimeout)
	defer cancel()
	err := pb.forEachHost(s.hosts, func(h Host) error { return pb.applyToHost(ctx, s, h) })
	for _, name := range s.hosts {
		switch s.verb {
		case "power-cut", "pause":
			pb.unreachable[name] = true
		case "power-on", "resume":
			delete(pb.unreachable, name)
		}
	}
	return err
}

func (pb *playback) applyToHost(ctx context.Context, s hostStep, h Host) error {
	switch s.verb {
	case "power-cut":
		return h.PowerCut()
	case "power-on":
		if err := h.PowerOn(ctx); err != nil {
			return err
		}
		if slices.Contains(pb.scenario.Topology.Clients, h.Name()) {
			return nil
		}
		return run(ctx, h, command{script: bootDaemon}, "")
	case "pause":
		return h.Pause()
	case "resume":
		return h.Resume()
	case "upgrade":
		if pb.player.Next != nil {
			return installPrograms(ctx, h, *pb.player.Next)
		}
		return installPrograms(ctx, h, pb.player.Programs)
	case "downgrade":
		return installPrograms(ctx, h, pb.first)
	case "cut":
		return pb.forLinks(s.link, h.Cut)
	case "join":
		return pb.forLinks(s.link, h.Join)
	}
	return fmt.Errorf("unknown verb %s", s.verb)
}

// forLinks calls change for one link, or for all if link is 0.
func (pb *playback) forLinks(link int, change func(link int) error) error {
	if link > 0 {
		return change(link)
	}
	var failures []error
	for i := range pb.scenario.Topology.Links {
		failures = append(failures, change(i+1))
	}
	return errors.Join(failures...)
}

var (
	groupVerbs = []string{"start", "stop", "restart", "move", "ban", "clear", "cleanup", "unmanage", "manage", "maintenance"}
	nodeVerbs  = []string{"standby", "online", "ready", "fence", "confirm-fenced", "forget"}
)

func orders() []string {
	return slices.Concat([]string{"resource", "node"}, groupVerbs, nodeVerbs)
}

// nounOf returns the haven subcommand that has the verb, or "" if none has. A
// noun maps to itself.
func nounOf(word string) string {
	switch {
	case word == "resource", word == "node":
		return word
	case slices.Contains(groupVerbs, word):
		return "resource"
	case slices.Contains(nodeVerbs, word):
		return "node"
	}
	return ""
}

// order gives an order on the first node whose daemon answers.
func (pb *playback) order(ctx context.Context, s orderStep) error {
	words := s.words
	if noun := nounOf(words[0]); noun != words[0] {
		words = append([]string{noun}, words...)
	}
	script := "haven " + strings.Join(words, " ")

	var failures []error
	for _, name := range pb.scenario.Topology.Members() {
		if pb.unreachable[name] {
			continue
		}
		if err := pb.checkDaemonResponds(ctx, name); err != nil {
			failures = append(failures, err)
			continue
		}
		return pb.shell(ctx, []string{name}, command{script: script}, defaultTimeout)
	}
	return fmt.Errorf("no node takes orders: %w", errors.Join(failures...))
}

func (pb *playback) checkDaemonResponds(ctx context.Context, name string) error {
	healthErr := pb.shell(ctx, []string{name}, command{script: "haven status -s"}, 10*time.Second)
	if healthErr == nil {
		return nil
	}

	// Exit codes 1 and 2 report the cluster's health: the daemon still responds.
	h, err := pb.lab.Host(name)
	if err != nil {
		return err
	}
	_, code, err := h.Run(ctx, "haven --json status >/dev/null")
	if err != nil || code != 0 {
		return healthErr
	}
	return nil
}

// printDiagnostics prints the status and logs of every node and witness.
func (pb *playback) printDiagnostics() {
	for _, name := range pb.scenario.Topology.Members() {
		h, err := pb.lab.Host(name)
		if err != nil {
			continue
		}
		if pb.unreachable[name] {
			fmt.Fprintf(pb.player.Out, "===== %s is off or paused; its console:\n%s\n", name, tail(h.Console()))
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // a step often fails because the host is busy
		out, _, err := h.Run(ctx, "haven status --why 2>&1; "+printLogs)
		cancel()
		if err != nil {
			fmt.Fprintf(pb.player.Out, "===== %s does not answer: %v; its console:\n%s\n", name, err, tail(h.Console()))
			continue
		}
		fmt.Fprintf(pb.player.Out, "===== %s\n%s\n", name, out)
	}
}

// tail returns the last 60 lines of a text.
func tail(text string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-60):], "\n")
}
