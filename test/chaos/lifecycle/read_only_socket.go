package main

// readOnlyScript queries the read-only socket while streams are open on it, and tries to send a request there.
// No response may have a program's output or a group's line.
// The audit then finds whether the daemon, or a later one, has been harmed.
const readOnlyScript = `set -e
look="haven --socket /run/haven/haven-read.sock"
for i in 1 2 3 4; do timeout 0.5 $look status --watch >/dev/null 2>&1 & done
for words in status history link; do $look $words >/dev/null; done
$look status -s | grep -q '^CLUSTER [A-Z]*: [^|]* | problems='
for words in status history; do if $look --json $words | grep -E '"(output|line|ended)": ?"[^"]'; then exit 1; fi; done
$look node standby || [ $? = 77 ]
wait`
