package changeover

import (
	"haven/config/redact"
	"haven/problem"
)

// RedactPasswords removes passwords from the messages, which tend to be shared, and warns if the
// output contains any. Call it last.
func (c *Conversion) RedactPasswords() {
	c.RedactMessages()
	if text := c.Text(); redact.Censor(&c.Cluster)(text) != text {
		c.Warnings = append(c.Warnings, problem.Problem{Headline: "the output contains the old files' passwords in clear text",
			Fix: "run chmod 600 on every copy; fence devices and checks can use password_file instead"})
	}
}

// RedactMessages removes passwords from Warnings and Unsupported.
func (c *Conversion) RedactMessages() {
	censor := redact.Censor(&c.Cluster)
	for i := range c.Warnings {
		p := &c.Warnings[i]
		p.Headline, p.Excerpt = censor(p.Headline), censor(p.Excerpt)
	}
	for i := range c.Unsupported {
		c.Unsupported[i] = censor(c.Unsupported[i])
	}
}
