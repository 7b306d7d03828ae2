package ocf

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

var _ agents.Replicated = (*Agent)(nil)

const (
	queryTimeout = 5 * time.Second // of the actions diagnose and copy-state
	maxProblems  = 20              // in one answer; further ones are ignored
)

// checkLevels has the OCF_CHECK_LEVEL of the action diagnose, where that is not 0.
var checkLevels = map[agents.Depth]string{agents.Survey: "10", agents.Review: "20"}

// declaration matches the line of the meta-data that lists the extensions. It is a processing instruction, because
// ocf-tester rejects any element, attribute or action that its DTD does not have.
var declaration = regexp.MustCompile(`<\?haven\s([^?]{0,200})\?>`)

var comment = regexp.MustCompile(`(?s)<!--.*?-->`)

// parseExtensions returns the words of all declarations in an agent's meta-data.
func parseExtensions(text []byte) (words []string) {
	for _, match := range declaration.FindAllSubmatch(comment.ReplaceAll(text, nil), 10) {
		words = append(words, strings.Fields(string(match[1]))...)
	}
	return words
}

// declares reports whether the meta-data has an extension. m may be nil.
func (m *Metadata) declares(extension string) bool {
	return m != nil && slices.Contains(m.Extensions, extension)
}

// unknownExtension returns a declared word that is no extension, or "". m may be nil.
func (m *Metadata) unknownExtension() string {
	if m == nil {
		return ""
	}
	for _, word := range m.Extensions {
		if !slices.Contains(agents.Extensions, word) {
			return word
		}
	}
	return ""
}

// diagnoseExtensions returns the problems that the agent reports, and those of its declaration.
func (a *Agent) diagnoseExtensions(ctx context.Context, c *agents.Call) []problem.Problem {
	ctx, cancel := withQueryTimeout(ctx)
	defer cancel()
	m, _ := a.tree.Metadata(ctx, a.Provider, a.Type) // a review warns of an error

	if word := m.unknownExtension(); word != "" { // the word may be a misspelt "storage"
		p := agents.Rejection(fmt.Errorf("%s declares the unknown extension %.40q", a.name(), word))
		p.Fix = "correct <?haven …?> in its meta-data: the extensions are " + strings.Join(agents.Extensions, ", ")
		return []problem.Problem{p}
	}

	// The node that has applied the configuration lacked this agent, or had an older one. The cluster would then
	// start the resource without fencing, or on an old copy.
	unknownStorage := m.declares(agents.ExtensionStorage) && !c.Resource.Exclusive
	unknownCopy := m.declares(agents.ExtensionCopyState) && !c.Resource.Replicated
	if unknownStorage || unknownCopy {
		return []problem.Problem{{
			Code:     agents.MissingPrerequisite,
			Part:     "traits",
			Headline: a.name() + " declares storage or a replica, but its version on the node that applied the configuration did not",
			Fix:      "apply the configuration, with any change, on a node that has this version of the agent",
		}}
	}

	var found []problem.Problem
	if m.declares(agents.ExtensionCopyState) && c.Depth == agents.Survey {
		if _, err := a.askCopyState(ctx, c); err != nil {
			found = append(found, problem.Problem{
				Code:     agents.FailoverRisk,
				Part:     agents.ExtensionCopyState,
				Headline: a.name() + " gave no valid answer to the action copy-state, so its replica may be stale",
				Output:   diag.Output(err.Error()),
			})
		}
	}
	if !m.declares(agents.ExtensionDiagnose) {
		return found
	}

	reported, err := a.askProblems(ctx, c)
	if err != nil { // a failed diagnosis proves nothing, and must not keep the resource from running
		p := agents.Warningf(agents.ExtensionDiagnose, "%s gave no valid answer to the action diagnose", a.name())
		p.Output = diag.Output(err.Error())
		return append(found, p)
	}
	return append(found, reported...)
}

// withQueryTimeout leaves half of the time to the caller, which may yet have to start the resource.
func withQueryTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := queryTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	return context.WithTimeoutCause(ctx, timeout, diag.New("timed out"))
}

// query runs an action that answers on its standard output.
func (a *Agent) query(ctx context.Context, c *agents.Call, action string) (string, error) {
	cmd, err := a.command(ctx, c, action)
	if err != nil {
		return "", err
	}
	cmd.SeparateStdout = true
	// Call.Runner may be that of a start, which would keep the processes that the action leaves.
	if a.tree.Runner == nil {
		return "", errMetadataDisabled
	}
	out, err := a.tree.Runner.Run(ctx, cmd)
	if err == nil && out.Exit != 0 {
		err = diag.Errorf("exit code %d: %s", out.Exit, out.Tail())
	}
	return out.Stdout, err
}

func (a *Agent) askProblems(ctx context.Context, c *agents.Call) ([]problem.Problem, error) {
	text, err := a.query(ctx, c, agents.ExtensionDiagnose)
	if err != nil {
		return nil, err
	}
	return parseProblems(a.name(), text)
}

// problemLine matches KIND NAME [TEXT].
var problemLine = regexp.MustCompile(`^(missing|risk|warning|invalid)[ \t]+([a-z0-9_-]{1,40})(?:[ \t]+(.*))?$`)

var problemCodes = map[string]problem.Code{
	"missing": agents.MissingPrerequisite,
	"risk":    agents.FailoverRisk,
	"warning": agents.Doubtful,
	"invalid": agents.Invalid,
}

// parseProblems parses the answer to the action diagnose. Only the name of a problem is shown to read-only users.
func parseProblems(agent, text string) ([]problem.Problem, error) {
	var found []problem.Problem
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		match := problemLine.FindStringSubmatch(line)
		if match == nil {
			return nil, diag.Errorf("%.80q is not KIND NAME TEXT", line)
		}

		p := problem.Problem{
			Code:     problemCodes[match[1]],
			Part:     match[2],
			Level:    problem.Warn,
			Headline: agent + " reports " + match[2],
			Output:   diag.Output(fmt.Sprintf("%.500s", process.Printable(match[3]))),
		}
		if p.Code == agents.Invalid {
			p.Level = problem.Crit
		}
		repeated := slices.ContainsFunc(found, func(other problem.Problem) bool { return other.Key() == p.Key() })
		if !repeated && len(found) < maxProblems {
			found = append(found, p)
		}
	}
	return found, nil
}

// CopyState runs the action copy-state. Without a proper answer a standby's copy ranks last. The copy in use keeps the
// best rank, because a failback would otherwise stop a healthy service to move it to older data.
func (a *Agent) CopyState(ctx context.Context, c *agents.Call) agents.CopyState {
	ctx, cancel := withQueryTimeout(ctx)
	defer cancel()
	s, err := a.askCopyState(ctx, c)
	if err == nil {
		return s
	}
	s = agents.CopyState{Rank: agents.RankUnknown, Detail: "its agent gave no valid answer to the action copy-state"}
	if _, running := a.tree.running.Load(c.Key()); running {
		s.Rank = 0
	}
	return s
}

func (a *Agent) askCopyState(ctx context.Context, c *agents.Call) (agents.CopyState, error) {
	text, err := a.query(ctx, c, agents.ExtensionCopyState)
	if err != nil {
		return agents.CopyState{}, err
	}
	return parseCopyState(text)
}

// parseCopyState parses RANK [unfit] [sole] [in-sync]. The line has no free text, because read-only users see the whole
// line.
func parseCopyState(text string) (agents.CopyState, error) {
	invalid := diag.Errorf("%.80q is not RANK [unfit] [sole] [in-sync], with a rank from 0 to %d", text, agents.RankUnknown)
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > 4 {
		return agents.CopyState{}, invalid
	}
	rank, err := strconv.Atoi(words[0])
	if err != nil || rank < 0 || rank > agents.RankUnknown {
		return agents.CopyState{}, invalid
	}

	s := agents.CopyState{Rank: rank, Detail: fmt.Sprintf("rank %d", rank)}
	for _, word := range words[1:] {
		switch word {
		case "unfit":
			s.Unfit = "its agent reports that this copy of the data must not be used"
		case "sole":
			s.Sole = "its agent reports that no other copy of the data is complete"
		case "in-sync":
			s.PeerUpToDate = true
		default:
			return agents.CopyState{}, invalid
		}
		s.Detail += ", " + word
	}
	if s.Sole != "" && s.PeerUpToDate {
		return agents.CopyState{}, invalid
	}
	return s, nil
}

// noteResult remembers whether a resource is running on this node, for CopyState.
func (t *Tree) noteResult(key, action string, result exitCode) {
	succeeded := result == exitSuccess || result == exitDegraded
	switch {
	case succeeded && (action == "start" || action == "monitor"):
		t.running.Store(key, true)
	case action == "stop", result == exitNotRunning:
		t.running.Delete(key)
	}
}
