package drbd

import (
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"

	"haven/internal/phrase"
)

// The script is not made with text/template. A template can call any method by its name, so the linker would have to
// keep them all, and havend locks its whole executable in memory.

const helperHeader = `#!/bin/sh
# The DRBD module runs this program in place of drbdadm, so that Haven answers the fence-peer calls of its resources. All
# other calls are passed on. havend writes this file. To undo Haven's settings in the kernel, run it with "withdraw".

`

// helperBody is the part of the script that is the same on every node. It uses the variables and the functions that
// helperScript defines before it.
//
//go:embed helper.sh
var helperBody string

// helperScript returns the text of the program for usermode_helper.
func (k *Kernel) helperScript(l *ledger, drbdadm, drbdsetup string) string {
	var script strings.Builder
	script.WriteString(helperHeader)
	define := func(name string, value any) {
		fmt.Fprintf(&script, "%s=%s\n", name, phrase.Shell(fmt.Sprint(value)))
	}
	define("self", helperProgram)
	define("previous", k.path(l.Previous))
	define("haven", k.path(l.Haven))
	define("drbdadm", k.path(drbdadm))
	define("drbdsetup", k.path(drbdsetup))
	define("parameter", k.path(helperParameter))
	define("ledger", k.path(ledgerFile))
	define("run_dir", k.path(filepath.Dir(DaemonSocket)))
	define("peer_outdated", PeerOutdated)
	define("peer_down", PeerDown)
	define("peer_fenced", PeerFenced)
	define("not_managed", NotManaged)
	writeUndoFunctions(&script, l.Resources)
	writeFencePeerFunction(&script, l.Resources)
	script.WriteString(helperBody)
	return script.String()
}

func writeUndoFunctions(script *strings.Builder, resources []suppliedResource) {
	script.WriteString("\n# undo RESOURCE restores the settings of the resource's file.\nundo() {\n\tcase $1 in\n")
	for _, r := range resources {
		fmt.Fprintf(script, "\t(%s)\n", phrase.Shell(r.Name))
		for _, args := range r.Undo {
			fmt.Fprintf(script, "\t\t\"$drbdsetup\" %s\n", phrase.Shell(args...))
		}
		script.WriteString("\t\t;;\n")
	}
	script.WriteString("\tesac\n}\n\nundo_all() {\n")
	for _, r := range resources {
		fmt.Fprintf(script, "\tundo %s\n", phrase.Shell(r.Name))
	}
	script.WriteString("}\n\n")
}

func writeFencePeerFunction(script *strings.Builder, resources []suppliedResource) {
	script.WriteString("# fence_peer RESOURCE returns only if Haven supplies no handler for the resource.\n")
	script.WriteString("fence_peer() {\n\tcase $1 in\n")
	for _, r := range resources {
		if r.Peer == "" {
			continue
		}
		function := "ask"
		if r.Released {
			function = "give_up"
		}
		fmt.Fprintf(script, "\t(%s) %s \"$1\" %s ;;\n", phrase.Shell(r.Name), function, phrase.Shell(r.Policy, r.Peer, r.OwnPolicy))
	}
	script.WriteString("\tesac\n}\n\n")
}
