package executable

import (
	"cmp"
	"fmt"
	"html"
	"regexp"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// metadata returns the answer to the action meta-data. The answer has only what the DTD of API 1.0 allows too, because
// ocf-tester validates the answer against that DTD.
func metadata(a agents.Agent) string {
	m := a.Metadata(config.Resource{})
	extensions := []string{agents.ExtensionDiagnose}
	if m.Exclusive {
		extensions = append(extensions, agents.ExtensionStorage)
	}
	if m.NoRehearsal {
		extensions = append(extensions, agents.ExtensionNoRehearsal)
	}
	if _, ok := a.(agents.Replicated); ok {
		extensions = append(extensions, agents.ExtensionCopyState)
	}

	var b strings.Builder
	describe := func(indent, text string) {
		fmt.Fprintf(&b, "%s<longdesc lang=\"en\">%s</longdesc>\n", indent, escape(text))
		fmt.Fprintf(&b, "%s<shortdesc lang=\"en\">%s</shortdesc>\n", indent, escape(text))
	}
	fmt.Fprintf(&b, "<?xml version=\"1.0\"?>\n<!DOCTYPE resource-agent SYSTEM \"ra-api-1.dtd\">\n<?haven %s?>\n", strings.Join(extensions, " "))
	fmt.Fprintf(&b, "<resource-agent name=\"%s\">\n  <version>1.1</version>\n", escape(m.Name))
	describe("  ", m.Summary)

	b.WriteString("  <parameters>\n")
	for _, p := range m.Params {
		required := 0
		if p.Required {
			required = 1
		}
		fmt.Fprintf(&b, "    <parameter name=\"%s\" required=\"%d\">\n", escape(p.Name), required)
		describe("      ", p.Doc)
		fmt.Fprintf(&b, "      <content type=\"string\" default=\"%s\"/>\n    </parameter>\n", escape(p.Default))
	}

	b.WriteString("  </parameters>\n  <actions>\n")
	for _, action := range []string{"start", "stop", "monitor", "validate-all", "meta-data"} {
		fmt.Fprintf(&b, "    <action name=\"%s\" timeout=\"%s\"", action, seconds(timeoutOf(m.Timing, action)))
		if action == "monitor" {
			fmt.Fprintf(&b, " interval=\"%s\"", seconds(cmp.Or(m.Timing.Interval, agents.ScriptTiming.Interval)))
		}
		b.WriteString("/>\n")
	}
	b.WriteString("  </actions>\n</resource-agent>\n")
	return b.String()
}

func escape(text string) string { return html.EscapeString(process.Printable(text)) }

// seconds rounds up to whole seconds.
func seconds(d time.Duration) string { return fmt.Sprintf("%ds", (d+time.Second-1)/time.Second) }

// problemKinds has the first word of a problem's line. The word for any other code is "warning".
var problemKinds = map[problem.Code]string{
	agents.MissingPrerequisite: "missing",
	agents.FailoverRisk:        "risk",
	agents.Invalid:             "invalid",
}

var notInName = regexp.MustCompile(`[^a-z0-9_-]+`)

// printProblem prints a line of the action diagnose. The problem's name is its Subject.Part.
func (x *invocation) printProblem(p problem.Problem) {
	name := notInName.ReplaceAllString(strings.ToLower(cmp.Or(p.Part, "problem")), "-")
	text := p.OneLine()
	if p.Fix != "" {
		text += "; fix: " + p.Fix
	}
	fmt.Fprintf(x.stdout, "%s %.40s %.500s\n", cmp.Or(problemKinds[p.Code], "warning"), name, process.Printable(text))
}

// printCopyState prints the line of the action copy-state. The line has no free text, because Diagnose can explain the
// state.
func (x *invocation) printCopyState(s agents.CopyState) {
	line := fmt.Sprint(min(max(s.Rank, 0), agents.RankUnknown))
	if s.Unfit != "" {
		line += " unfit"
	}
	if s.Sole != "" {
		line += " sole"
	}
	if s.PeerUpToDate {
		line += " in-sync"
	}
	fmt.Fprintln(x.stdout, line)
}
