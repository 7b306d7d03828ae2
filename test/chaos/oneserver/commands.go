package main

// command is a script of the soak. It must succeed, and leave the cluster as it has found it.
type command struct {
	script string
	// restartsDaemon makes the script run on the second node, because a restart would hide the leaks of the first.
	restartsDaemon bool
}

// orFinding follows a command whose exit codes 1 and 2 report a finding, such as a warning.
const orFinding = " || [ $? -le 2 ]"

// soakCommands has every command of haven that can be repeated here. commands_test.go lists the others, with the reasons.
var soakCommands = []command{
	{script: "haven status --why; haven status -s" + orFinding},
	{script: "haven check" + orFinding},
	{script: "haven doctor" + orFinding},
	{script: "haven history; timeout 1 haven history --follow || [ $? = 124 ]"},
	{script: "haven link; haven metrics; haven cluster quorum; haven node list"},
	{script: "haven what-if n1 down || [ $? = 113 ]"}, // the group with one node would be down
	{script: "haven report report.tar.gz; haven profile goroutine profile; rm report.tar.gz profile"},
	{script: "haven resource list; haven resource constraints; haven resource failcount; haven resource locate web"},
	{script: "haven agent list; haven agent info nginx; haven agent test shop/shop monitor"},
	{script: "haven alerts test"},
	{script: "haven rehearse web shop || [ $? = 113 ]"},
	{script: "haven files copy web --from n1 --yes"},

	{script: "haven configure show; haven configure get deadtime; haven configure history; haven configure diff; haven configure verify"},
	{script: "haven configure apply; haven configure reload; EDITOR=true haven configure edit"},
	{script: "haven configure set failback_delay=1m; haven configure unset failback_delay"},
	{script: "haven configure set failback_delay=2m; haven configure rollback --yes"},
	{script: `haven configure group guest "n1 10.77.1.110/24"
		haven configure add guest helper@guest
		haven configure remove --yes guest helper@guest
		haven configure delete --yes guest`},

	{script: "haven resource move web n2; haven resource move web n1; haven resource clear web"},
	{script: "haven resource ban web n1; haven resource clear web"},
	{script: "haven resource stop --yes web; haven resource start web; haven resource restart --yes web"},
	{script: "haven resource restart --yes --reload nginx"},
	{script: "haven resource maintenance web; haven resource maintenance web off; haven resource cleanup"},
	{script: "haven drill web --yes --stay 1s || [ $? = 107 ]"}, // any warning makes it refuse
	{script: "haven node standby --yes n2; haven node online n2"},
	{script: `haven node maintenance n2
		haven problem list
		haven problem ack failover-suspended --reason soak
		haven problem unack failover-suspended
		haven node ready n2`},
	{script: "haven cluster stop --all --yes; haven cluster start --all"},

	{script: "haven invite; haven key rotate"},
	{script: "haven key generate new.key; haven key witness witness.key; rm new.key witness.key"},
	{script: "haven node renew", restartsDaemon: true},
	{script: "haven cluster restart --yes", restartsDaemon: true},
}
