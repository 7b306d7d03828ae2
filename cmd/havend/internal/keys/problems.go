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
	keyGuessable = problem.Declare("key-guessable", problem.Kind{
		Meaning: "A secret in Heartbeat's `authkeys` is followed by further words. Only its first word is used, which may be a " +
			"well-known label such as `MD5(stdin)=`.",
		Advice: "Change the key in the three steps that `haven status` shows. Do not just edit the line: that would lock the " +
			"node out. See [authkeys](compatibility.md#authkeys).",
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
		if errs := k.options.Settings.CheckSecrets(); len(errs) > 0 {
			found = append(found, k.guessableKeyProblem(errs[0].Place))
		}
		k.options.Report(found...)
	})
	return found
}

// guessableKeyProblem describes a line of authkeys whose secret is only used in part.
func (k *Manager) guessableKeyProblem(line problem.Place) problem.Problem {
	return problem.Problem{
		Code:     keyGuessable,
		Level:    problem.Warn,
		Headline: k.options.Node + " accepts a cluster key that may be easy to guess",
		Plural:   "accept a cluster key that may be easy to guess",
		Cause:    fmt.Sprintf("in line %d of %s, further words follow the secret, and only its first word is used", line.Line, line.File),
		Impact:   "anyone who guesses the key and reaches Haven's port gains root on every node",
		Fix: "make one new secret with openssl rand -hex 32; after each of these edits of authkeys on all nodes, " +
			"run haven configure apply on each node:\n" +
			"1. append the line N sha1 SECRET, with an unused number N\n" +
			"2. change the auth line to auth N\n" +
			"3. delete the old key's line",
	}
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
	for _, n := range k.options.Published.Status().Nodes {
		if !n.Witness && n.IsPresent() {
			return "on " + n.Name + ": " + command
		}
	}
	return "on a node: " + command
}
