package main

// readOnlyScript queries the read-only socket while streams are open on it, and tries to send an order there.
// The audit then finds whether the daemon, or a later one, has been harmed.
const readOnlyScript = `set -e
look="haven --socket /run/haven/haven-read.sock"
for i in 1 2 3 4; do timeout 0.5 $look status --watch >/dev/null 2>&1 & done
for words in status history link; do $look $words >/dev/null; done
$look status -s | grep -q '^CLUSTER [A-Z]*: [^|]* | problems='
$look node standby || [ $? = 77 ]
wait`
