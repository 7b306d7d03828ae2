package supervisor

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const runHelp = `Runs the daemon without systemd, for example in a container or as an
unprivileged user, and restarts it if it crashes. The daemon keeps all its files
in the directory of --dir. The command stays in the foreground, and SIGTERM
stops both it and the daemon.

If the directory does not belong to a cluster yet, the command runs "haven join"
with the arguments after "--", or with those in $HAVEN_JOIN. It reads the token
from $HAVEN_TOKEN, or from the file that $HAVEN_TOKEN_FILE names. Later starts
need neither. Without such arguments, the command waits until you run
"haven init" or "haven join".`
