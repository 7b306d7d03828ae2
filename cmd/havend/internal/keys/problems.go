package keys

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"haven/config/key"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	rotationUnfinished = problem.Declare("key-rotation-unfinished", problem.Kind{
		Meaning: "A node still accepts the old cluster key, because `haven key rotate` has not finished.",
		Advice:  "Run `haven key rotate` again. See [key rotation](security.md#rotate-the-cluster-key).",
	})
	keyFileDiffers = problem.Declare("key-file-differs", problem.Kind{
		Meaning: "The key file on a node is unusable, or does not contain the keys that havend is using. The node may be unable to " +
			"join the cluster after a restart.",
		Advice: "Follow the fix that `haven status` shows. Usually you restore the previous file, or copy the file from another " +
			"node. See [key rotation](security.md#rotate-the-cluster-key).",
	})
)

// Inspect compares the key file with the keys in use, and reports and returns the problems. It may hang on the file.
func (k *Manager) Inspect() (found []problem.Problem) {
	k.keeper.Inspect(func(file, inUse key.Keys, err error) {
		if err == nil && file.IsWitness() && !k.options.Witness {
			err = k.options.Settings.WitnessKeyError()
		}
		if err != nil || !slices.Equal(file, inUse) {
			found = append(found, k.keyFileProblem(file, inUse, err))
		}
		if len(inUse) > 1 && !k.options.Settings.UsesAuthkeys() { // authkeys often keeps spare keys
			found = append(found, problem.Problem{
				Code:     rotationUnfinished,
				Level:    problem.Warn,
				Headline: "key rotation is not finished on " + k.options.Node,
				Plural:   "have not finished the key rotation",
				Impact:   "the old key is still accepted",
				Fix:      k.onANode("haven key rotate"),
			})
		}
		k.options.Report(found...)
	})
	return found
}

// keyFileProblem describes a key file that cannot be used because of err, or has other keys than those in use.
func (k *Manager) keyFileProblem(file, inUse key.Keys, err error) problem.Problem {
	node := k.options.Node
	path := k.options.Settings.KeyFile()
	p := problem.Problem{
		Code:     keyFileDiffers,
		Level:    problem.Warn,
		Headline: "the key file on " + node + " does not contain the cluster's key",
		Plural:   "have a key file that does not contain the cluster's key",
		Impact:   "after a restart or reboot the node could not join the cluster",
		Fix:      "restore the previous file\nor write a new key to all nodes, " + k.onANode("haven key rotate"),
	}
	if k.options.Settings.UsesAuthkeys() {
		p.Fix = fmt.Sprintf("copy %s from another node with scp -p", path)
	}
	switch {
	case err != nil:
		p.Headline = "the key file on " + node + " is unusable"
		p.Plural = "have an unusable key file"
		p.Cause = strings.Join(strings.Fields(err.Error()), " ")
		if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o077 != 0 {
			p.Fix = "on " + node + ": chmod 600 " + phrase.Shell(path)
		}
	case key.Compatible(file.IDs(), inUse.IDs()), k.isLockedOut():
		// On a locked-out node, the file is probably a copy of the cluster's key.
		p.Headline = "the key file on " + node + " has changed, but havend has not reloaded it"
		p.Plural = "have a changed key file that havend has not reloaded"
		p.Impact = ""
		p.Fix = "on " + node + ": haven configure apply"
	}
	return p
}

// onANode prefixes a command with the name of a full node on which to run it, because a witness would refuse the
// command.
func (k *Manager) onANode(command string) string {
	for _, n := range k.options.View.Status().Nodes {
		if !n.Witness && n.IsPresent() {
			return "on " + n.Name + ": " + command
		}
	}
	return "on a node: " + command
}
