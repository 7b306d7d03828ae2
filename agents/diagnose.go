package agents

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// Diagnoser is an agent that can tell what is wrong with a resource on this node, without starting it.
type Diagnoser interface {
	// Diagnose returns the problems of a definition that Check has accepted. It changes nothing, and may be called
	// at any time, even during an operation. Call.Depth limits its effort, and Call.Runner may be nil.
	//
	// Callers select by code and level, so Diagnose may return more than they need. Diagnose sets Subject.Part to tell
	// apart problems with the same code; the caller fills in the rest of the subject. A zero Code means Doubtful, and a
	// zero Level means problem.Warn. With problem.Crit, a Review refuses the configuration.
	Diagnose(ctx context.Context, c *Call) []problem.Problem
}

// Depth is the effort that a diagnosis may take.
type Depth int

// The depths of a diagnosis.
const (
	// Routine precedes each start, and is repeated as often as every second, so it must be cheap. Only
	// MissingPrerequisite counts.
	Routine Depth = iota
	// Survey is repeated about every minute, in a child process, and may read files or run one quick program. Only FailoverRisk
	// counts, and other codes that endanger a failover.
	Survey
	// Review checks the definition against this node's files and Call.Cluster, and may take seconds. Everything
	// counts. Default timeouts may not be filled in yet.
	Review
	// Trial precedes a change that adds the resource. Call.Earlier has only the resources that are yet to start. A
	// Trial also looks for Unstartable, Serving, NoOwnData and NodesOwn and, unless Call.Uncontested, probes the
	// network for a Duplicate.
	Trial
)

// The codes that any agent may use. An agent that is linked into Haven may also declare its own codes.
var (
	// MissingPrerequisite makes the node ineligible. Files that an earlier resource of the group may provide do not
	// count (Call.MayProvide).
	MissingPrerequisite = problem.Declare("resource-prerequisite-missing", problem.Kind{
		Meaning: "A node lacks a program, a device or a file that a resource needs, so the resource's group cannot run on that " +
			"node.",
		Advice:            "Add what is missing on that node. Haven detects the change automatically.",
		EndangersFailover: true,
	})
	Invalid = problem.Declare("resource-invalid", problem.Kind{
		Meaning: "The resource agent on a node rejects the definition of a resource, such as one of its arguments or parameters.",
		Advice:  "Run `haven configure verify` on that node, and correct the definition. See [resource agents](agents.md).",
	})
	// UnknownParameter is a kind of Invalid. It has the name of the parameter as Subject.Part.
	UnknownParameter = problem.Declare("resource-parameter-unknown", problem.Kind{
		Meaning: "A resource has a parameter that its resource agent does not know.",
		Advice:  "Correct the name of the parameter, or remove it.",
	})
	Doubtful = problem.Declare("resource-doubtful", problem.Kind{
		Meaning: "A resource can run, but probably does not behave as you intend.",
		Advice:  "Run `haven configure verify` on the node, which explains the problem.",
	})
	FailoverRisk = problem.Declare("resource-failover-risk", problem.Kind{
		Meaning:           "A resource can start on a node, but may not work on that node after a failover.",
		Advice:            "Correct the cause that `haven status` shows, on the node that it names.",
		EndangersFailover: true,
	})
	// Unstartable is not a missing prerequisite, because its cause may come and go, like a subnet.
	Unstartable = problem.Declare("resource-unstartable", problem.Kind{
		Meaning: "A resource that you are adding would not start on a node in its present state, for example because a virtual IP " +
			"is in none of the node's subnets.",
		Advice: "Correct the resource's definition, or the network configuration of the node.",
	})
	// NoOwnData means that the node's database server gives way to the server of a later node.
	NoOwnData = problem.Declare("resource-without-own-data", problem.Kind{
		Meaning: "A database server that you are adding to the cluster is empty, or replicates from another server. The server " +
			"that has the data becomes the primary.",
		Advice: "Nothing needs to be done.",
	})
	// Serving has what is in use as its Headline, such as "the database server mysql". Its Impact is what a restart
	// destroys, as a predicate such as "empties app.carts", or empty.
	Serving = problem.Declare("resource-serving", problem.Kind{
		Meaning: "A service that you are adding to the cluster is already in use on a node. Unless Haven can adopt the service as " +
			"it is, Haven restarts it.",
		Advice: "Read what the restart affects before you confirm the change. If several database servers have data, name " +
			"the node whose data you want to keep first in the group's line.",
	})
	// NodesOwn has what the node would lose as its Headline, such as "the address 10.0.0.12/24 on eth1 and its routes".
	// It has a Fix only if the definition does not show that its author knows of this.
	NodesOwn = problem.Declare("resource-belongs-to-node", problem.Kind{
		Meaning: "A virtual IP that you are adding is a node's only address in a network. Haven would adopt the address, and " +
			"remove it with its routes when the group moves or stops.",
		Advice: "Check the address for a typo. If it is a virtual IP that another program has added, confirm the change. " +
			"In the file with which a node first starts, confirm it by naming the address's interface.",
	})
	Duplicate = problem.Declare("resource-duplicate", problem.Kind{
		Meaning: "A resource that you are adding is already in use on another machine, such as a virtual IP that another host " +
			"answers for.",
		Advice: "Choose another address, or remove the address from the other machine first.",
	})
)

// Diagnose asks the agent if it is a Diagnoser, and fills in the group, the resource and the defaults of its problems.
func Diagnose(ctx context.Context, a Agent, c *Call) problem.List {
	d, ok := a.(Diagnoser)
	if !ok {
		return nil
	}
	found := slices.Clone(d.Diagnose(ctx, c))
	for i := range found {
		p := &found[i]
		p.Code = cmp.Or(p.Code, Doubtful)
		p.Level = cmp.Or(p.Level, problem.Warn)
		p.Group = c.Group
		p.Resource = c.Resource.Name
	}
	return found
}

// First returns the first problem with a code, and whether there is one.
func First(found []problem.Problem, code problem.Code) (problem.Problem, bool) {
	i := slices.IndexFunc(found, func(p problem.Problem) bool { return p.Code == code })
	if i < 0 {
		return problem.Problem{}, false
	}
	return found[i], true
}

// Finding returns one problem with a code and a headline, or none if the headline is empty.
func Finding(code problem.Code, headline string) []problem.Problem {
	if headline == "" {
		return nil
	}
	return []problem.Problem{{Code: code, Level: problem.Warn, Headline: headline}}
}

// Warningf returns a Doubtful problem with a Subject.Part and a formatted headline.
func Warningf(part, format string, args ...any) problem.Problem {
	return problem.Problem{
		Code:     Doubtful,
		Part:     part,
		Level:    problem.Warn,
		Headline: fmt.Sprintf(format, args...),
	}
}

// Rejection returns an Invalid problem.
func Rejection(err error) problem.Problem {
	return problem.Problem{Code: Invalid, Level: problem.Crit, Headline: err.Error()}
}

// Describe returns a problem in one line, for the reason of an operation. It leaves out the output.
func Describe(p problem.Problem) string {
	parts := slices.DeleteFunc([]string{p.Brief(), p.Impact, p.Fix}, func(text string) bool { return text == "" })
	return strings.ReplaceAll(strings.Join(parts, "; "), "\n", "; ")
}

// NewReview returns the call for a Review of the i-th resource of a group.
func NewReview(c *config.Cluster, g *config.Group, i int) *Call {
	return &Call{
		Group: g.Name, Resource: g.Resources[i], Earlier: g.Resources[:i], Later: g.Resources[i+1:],
		Depth: Review, Cluster: c, Definition: g,
	}
}

// Validate reviews a resource on its own, and returns the problems that make it invalid on this node.
func Validate(a Agent, r config.Resource) problem.List {
	c := &config.Cluster{Groups: []config.Group{{Resources: []config.Resource{r}}}}
	found := review(a, NewReview(c, &c.Groups[0], 0))
	return slices.DeleteFunc(found, func(p problem.Problem) bool { return p.Level != problem.Crit })
}

// reviewTimeout limits the Review of one resource.
const reviewTimeout = 10 * time.Second

func review(a Agent, c *Call) problem.List {
	ctx, cancel := context.WithTimeout(context.Background(), reviewTimeout)
	defer cancel()
	return Diagnose(ctx, a, c)
}

// FailoverRisks surveys the resources of a group, and returns the problems that endanger a failover to this node.
// Missing prerequisites are left out: they make the node ineligible, and the status says that. runner may be nil.
func (reg *Registry) FailoverRisks(ctx context.Context, c *config.Cluster, g *config.Group, runner process.Spawner) (risks problem.List) {
	for i, r := range g.Resources {
		found, err := reg.Find(r.Agent)
		if err != nil || found.Agent.Check(r) != nil {
			continue // a missing prerequisite
		}
		call := NewReview(c, g, i)
		call.Depth = Survey
		call.Runner = runner
		for _, p := range Diagnose(ctx, found.Agent, call) {
			if p.Code.Kind().EndangersFailover && p.Code != MissingPrerequisite {
				risks = append(risks, p)
			}
		}
	}
	return risks
}
