package keepalived

import (
	"fmt"
	"maps"
	"os/user"
	"slices"

	"haven/convert/changeover"
	"haven/internal/phrase"
)

// defaultUser runs the scripts for which the file names no user. Where that user does not exist, keepalived runs them
// as root; with enable_script_security keepalived does not run them at all.
const defaultUser = "keepalived_script"

// chooseUser returns the user that keepalived runs a statement's command as. words are its own USER [GROUP], if any.
func (r *reader) chooseUser(s *statement, words []string) string {
	if len(words) == 0 && r.scriptUser.precedes(s) {
		words = r.scriptUser.words[1:]
	}
	if len(words) == 0 && !userExists(defaultUser) && !r.scriptSecurity.precedes(s) {
		r.assumesRoot = true
		return "root"
	}
	if len(words) == 0 {
		words = []string{defaultUser}
	}

	name := words[0]
	if name != "root" {
		r.users[name] = true
	}
	if !userExists(name) {
		r.warn(s.place, fmt.Sprintf("scripts run as the user %s, which this machine does not have. "+
			"On a node without that user keepalived skips them, and the plan stops", name),
			"if the nodes lack that user too, create it there. Alternatively, name another user or remove the scripts, and convert again")
	}
	if len(words) > 1 && words[1] != name {
		r.warn(s.place, fmt.Sprintf("scripts of the user %s run with that user's own groups, not with %s", name, words[1]),
			"if they need that group, run "+phrase.Shell("usermod", "-aG", words[1], name))
	}
	return name
}

func userExists(name string) bool {
	_, err := user.Lookup(name)
	return err == nil
}

// userSteps returns the step that confirms on the nodes what chooseUser has assumed, if anything.
func (r *reader) userSteps(nodes []string) []changeover.Step {
	s := changeover.Step{Description: "Check which users the scripts run as.", Nodes: nodes}
	for _, name := range slices.Sorted(maps.Keys(r.users)) {
		s.Commands = append(s.Commands, phrase.Shell("id", name))
	}
	if len(s.Commands) > 0 {
		s.Description += " If a user is missing, keepalived has been skipping that user's scripts. " +
			"Either create the user, or remove the scripts and convert again."
	}
	if r.assumesRoot {
		s.Description += " If " + defaultUser + " exists, keepalived runs scripts as that user and not as root. In that case, convert again on this node."
		s.Commands = append(s.Commands, "! getent passwd "+defaultUser)
	}
	return []changeover.Step{s}
}
