// Package mailto is the agent MailTo, which sends a mail when its group starts or stops on this node.
package mailto

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/wneessen/go-mail"

	"haven/agents"
	"haven/agents/delay"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/mailclient"
	"haven/internal/process"
)

// mailTimeout is how long a mail may delay its group.
const mailTimeout = 5 * time.Second

// Agent is the MailTo agent. A mail that cannot be sent is reported and fails nothing.
type Agent struct {
	// Dummy remembers whether the resource runs, so that a repeated start or stop sends no mail.
	delay.Dummy
	// SMTP is the mail server for a node without the program mail; empty: config.DefaultSMTP.
	SMTP string
}

var params = agents.Params{
	{Name: "email", Required: true, Doc: "comma-separated recipients"},
	{Name: "subject", Doc: "the subject prefix; default: the group's name"},
}

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:        "MailTo",
		Summary:     "sends a mail when its group starts or stops on a node",
		Usage:       "MailTo::address[,address…][::subject]",
		Provides:    config.ProvidesNothing,
		Params:      params,
		Timing:      agents.Timing{Start: 2 * mailTimeout, Stop: 2 * mailTimeout, Monitor: mailTimeout, Interval: time.Minute},
		NoRehearsal: true,
	}
}

// parseResource returns a definition's recipients and subject.
func parseResource(r config.Resource) (to []string, subject string, err error) {
	if len(r.Args) > 2 {
		return nil, "", diag.Errorf("the agent MailTo takes addresses and a subject, not %d arguments", len(r.Args))
	}
	if name, found := params.Unknown(r.Params); found {
		return nil, "", diag.Errorf("the agent MailTo has no parameter %q; known: %s", name, diag.Own(params.Names()))
	}
	args := append(slices.Clone(r.Args), "", "")
	to = strings.FieldsFunc(cmp.Or(r.Params["email"], args[0]), func(r rune) bool { return r == ',' || r <= ' ' })
	// mail would take the recipient for an option.
	if len(to) == 0 || slices.ContainsFunc(to, func(a string) bool { return a[0] == '-' }) {
		return nil, "", diag.New("the agent MailTo needs mail addresses: MailTo::ops@example.org")
	}
	return to, strings.Join(strings.Fields(cmp.Or(r.Params["subject"], args[1])), " "), nil
}

// Check requires a recipient.
func (*Agent) Check(r config.Resource) error {
	_, _, err := parseResource(r)
	return err
}

// Start sends the mail about a start, unless the resource runs or its group is adopted.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	return a.transition(ctx, c, a.Dummy.Start, agents.Running, "starts")
}

// Stop sends the mail about a stop, unless the resource is stopped.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	return a.transition(ctx, c, a.Dummy.Stop, agents.Stopped, "stops")
}

// transition runs the start or stop of the Dummy, and sends a mail if that has changed the state.
func (a *Agent) transition(ctx context.Context, c *agents.Call, mark func(context.Context, *agents.Call) agents.Report,
	goal agents.Outcome, verb string) agents.Report {
	before := a.Monitor(ctx, c).Outcome
	if before.SeemsStopped() {
		before = agents.Stopped
	}
	report := mark(ctx, c)
	if before == goal || report.Outcome != goal || c.Adopt {
		return report
	}
	ctx, cancel := context.WithTimeout(ctx, min(mailTimeout, process.Remaining(ctx)/2))
	defer cancel()
	if err := a.send(ctx, c, verb); err != nil {
		c.Log.Warn("MailTo could not send its mail", "group", c.Group, "error", err)
		return agents.Reportf(report.Outcome, "the mail was not sent: %v", err)
	}
	return report
}

// Monitor reports whether the resource has been started.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	plain := *c
	plain.Resource.Args = nil
	plain.Resource.Params = nil
	return a.Dummy.Monitor(ctx, &plain)
}

// send prefers the program mail, as Heartbeat did, so that the node's mail settings keep working.
// Without that program it uses SMTP.
func (a *Agent) send(ctx context.Context, c *agents.Call, verb string) error {
	to, subject, err := parseResource(c.Resource)
	if err != nil {
		return err
	}
	host, _ := os.Hostname() // a mail without the host name is better than none
	subject = fmt.Sprintf("%s %s on %s", cmp.Or(subject, "Group "+c.Group), verb, host)
	body := fmt.Sprintf("Group %s %s on %s, %s.\nSee haven status for the current state, and haven history for the reason.\n",
		c.Group, verb, host, time.Now().Format(time.RFC1123Z))

	program, err := exec.LookPath("mail")
	if err != nil {
		server := cmp.Or(a.SMTP, config.DefaultSMTP)
		if err := sendSMTP(ctx, server, "haven@"+cmp.Or(host, "localhost"), to, subject, body); err != nil {
			return diag.Errorf("the mail command is not installed, and the mail server %s failed: %w", server, err)
		}
		return nil
	}

	args := append([]string{"-s", subject}, to...)
	out, err := c.Runner.Run(ctx, process.Command{Path: program, Args: args, Stdin: body, Daemonizes: true})
	if err == nil && out.Exit != 0 {
		err = diag.Errorf("%s: exit code %d: %s", program, out.Exit, out.Tail())
	}
	return err
}

// sendSMTP hands a mail for each recipient to a server. An invalid or refused address does not affect the others.
func sendSMTP(ctx context.Context, address, from string, to []string, subject, body string) error {
	server := mailclient.Server{Address: address, Timeout: mailTimeout}
	client, err := mailclient.New(ctx, server, mail.WithTLSPolicy(mail.NoTLS), mail.WithHELO("localhost"))
	if err != nil {
		return err
	}

	var messages []*mail.Msg
	var errs []error
	for _, recipient := range to {
		if !strings.Contains(recipient, "@") {
			recipient += "@localhost" // a local user; SMTP requires a domain
		}
		m, err := mailclient.NewMessage(from, recipient, subject, body)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		messages = append(messages, m)
	}

	err = client.DialAndSendWithContext(ctx, messages...)
	// An error after the last delivery, as at QUIT, does not matter.
	if slices.ContainsFunc(messages, func(m *mail.Msg) bool { return !m.IsDelivered() }) {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
