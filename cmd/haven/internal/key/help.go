package key

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const keyHelp = `The nodes authenticate each other with a shared key. Anyone who has this key can
act as a node, so never copy it to a witness. "haven init" and "haven join"
create and distribute the key for you.`

const generateHelp = `Creates a key file for a cluster that you set up manually. The default is
/etc/haven/key. An existing file is never overwritten.`

const witnessHelp = `Writes the key file for a witness. The witness key is derived from the nodes'
key, which cannot be computed from it. It lets a host vote, but not send
commands, run anything on a node, or read passwords. You do not need this
command if you use "haven join --witness".

An existing FILE is replaced only if it is a witness key file. If FILE is "-",
the key goes to standard output.`

const rotateHelp = `Generates a new key, and replaces the old key on all nodes in three steps. No
daemon restarts, and no group moves. A witness receives only the witness key. An
interruption locks no node out: run the command again. See
/usr/share/doc/haven/reference/security.md.

The command is refused while a node is offline, because that node would be
locked out. If a node was stolen, remove it from the configuration first. With
--json, the command lists the "nodes" that have the new key, and those that were
"skipped".`
