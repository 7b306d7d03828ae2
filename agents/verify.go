package agents

import "haven/config"

// Validator is an agent whose valid definitions depend on the node, for example on the
// installed version of an OCF agent.
type Validator interface {
	// Validate returns an error if the definition is invalid on this node.
	Validate(r config.Resource) error
}

// UnknownParameterError is a Validator's error for a parameter that the agent does not have.
type UnknownParameterError struct {
	Name string // the parameter
	Text string // the complete message
}

// Error returns Text.
func (e *UnknownParameterError) Error() string { return e.Text }

// InstanceParameter replaces the instance name that Haven derives from resource and group. Every OCF agent takes it.
// Agents name files and devices after it, so a resource that comes from Pacemaker keeps its old one.
const InstanceParameter = "OCF_RESOURCE_INSTANCE"

// Validate calls the agent's Validate method. It returns nil if there is none.
func Validate(a Agent, r config.Resource) error {
	if v, ok := a.(Validator); ok {
		return v.Validate(r)
	}
	return nil
}

// Verifier is an agent that checks a definition against the rest of the configuration and
// this node's files.
type Verifier interface {
	// Verify returns warnings about the i-th resource of a group, one sentence each. Default
	// timeouts are not filled in yet. It must change nothing, and should not repeat the findings
	// of MissingPrerequisite.
	Verify(c *config.Cluster, g *config.Group, i int) []string
}

// verify collects the warnings of all Verifiers, and those about databases without their data.
func (reg *Registry) verify(c *config.Cluster) []Problem {
	var problems []Problem
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri, r := range g.Resources {
			if text := localDataWarning(g, ri); text != "" {
				problems = append(problems, Problem{Group: g.Name, Resource: r.Name, Line: r.Line, Warning: true, Text: text})
			}
			f, err := reg.Find(r.Agent)
			if err != nil || f.Agent.Check(r) != nil {
				continue // already reported
			}
			v, ok := f.Agent.(Verifier)
			if !ok {
				continue
			}
			for _, text := range v.Verify(c, g, ri) {
				problems = append(problems, Problem{Group: g.Name, Resource: r.Name, Line: r.Line, Warning: true, Text: text})
			}
		}
	}
	return problems
}
