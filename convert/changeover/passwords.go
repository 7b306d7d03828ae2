package changeover

import "haven/config"

// GuardPasswords warns if the output has passwords, and takes them out of the messages, which people pass on.
// Call it last.
func (c *Conversion) GuardPasswords() {
	censor := c.Cluster.Censor()
	for i := range c.Warnings {
		p := &c.Warnings[i]
		p.What, p.Excerpt = censor(p.What), censor(p.Excerpt)
	}
	for i := range c.Lost {
		c.Lost[i] = censor(c.Lost[i])
	}
	if text := c.Text(); censor(text) != text {
		c.Warnings = append(c.Warnings, config.Problem{What: "the output has the old files' passwords in clear text",
			Fix: "chmod 600 each copy of it; a fence device or a check can take password_file instead"})
	}
}
