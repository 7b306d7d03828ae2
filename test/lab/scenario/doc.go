// Package scenario plays cluster tests written as text files. A file lists the
// hosts, the steps and the expected results. Every [Lab] that meets its needs
// can play it.
//
//	# A node loses its power.
//	lab systemd namespaces
//	nodes n1 n2
//	witness w1
//	client c1
//
//	config
//	    cluster = "office"
//	    [nodes]
//	    n1 = ["10.77.1.11"]
//	    …
//
//	start all
//	expect within 15s group web runs on n1
//	watch c1 web: ping -c 1 -W 0.1 10.77.1.100
//	power-cut n1
//	measure takeover within 5s group web runs on n2
//	stall web below 4s
//
// A line that begins with # is a comment, also within a block where it is not
// indented. A block is the indented lines below a line; it ends with the next line
// that is not indented, and the first line's indentation is taken from all.
// HOSTS are names with commas between them, `all` for nodes and witnesses,
// `nodes` for the nodes alone. Times are 300ms, 15s, 2m.
//
// # Topology
//
// These lines come first, in any order:
//
//	lab NAME…           labs that can play this: systemd, kernel, namespaces
//	nodes NAME…         hosts that run groups; n1 has 10.77.1.11 on the first link, n2 10.77.1.12
//	witness NAME…       hosts that vote, numbered on from there
//	client NAME…        hosts without a daemon, numbered on
//	links N             networks that all hosts share, default 1: 10.77.1.0/24, 10.77.2.0/24
//	debian N [OLDER]    the hosts' release, 12 or 13. `debian 13 12` also has the packages of Debian 12,
//	                    as after a dist-upgrade. Without this line it is 12, or what the player chooses:
//	                    write the names of Debian 12, and [Translate] replaces them
//	from VERSION        the members begin with the programs of that release of Haven, from bin/vVERSION
//	packages NAME…      Debian packages on every host; for the same list the tree is made once
//	mysql               MySQL 8.4 on every host, with the unit mysqld and the paths of Oracle's rpm.
//	                    Only in the systemd lab, which needs micromamba to install it
//	selinux FILE        nodes and witnesses enforce Debian's SELinux policy, with this module of the
//	                    repository. Only in the kernel lab, with `packages selinux-policy-default`
//	requires FEATURE…   privileges that an ordinary user's namespaces do not have; see machine.Feature.
//	                    Mostly second-user, which every exec check needs, or loop-devices
//	programs DIR…       Go programs of this repository, built and put into /usr/local/bin of every
//	                    host under their base name: test/lab/traffic is traffic there; with .test their
//	                    tests: agents/ipvs/director/ipvs.test, called ipvs.test there
//	disk HOST SIZE      an extra empty disk: 64M, 2G
//	san CLIENT SIZE     an empty disk that all nodes share, [SharedDiskPath]. The client exports it
//	                    over iSCSI, on the last link; the nodes log in at each boot
//	watchdog HOST KIND  an emulated watchdog with its driver: i6300esb, ib700, ipmi, itco or
//	                    itco-no-reset. Only in the kernel lab, which then runs Debian's generic kernel
//	include FILE        the topology and steps of a file, whose path is relative to this one.
//	                    A file that has only steps can also be included between steps
//
// Every host can resolve the names of all others. Nodes and witnesses have the
// programs, the key (a witness only the witness key) and the unit (enabled, not started).
//
// # Steps
//
// Each line is one step. Steps run in order, and the first failure ends the
// scenario.
//
//	config [HOSTS]            BLOCK is /etc/haven/haven.toml, by default on all
//	file HOSTS PATH [MODE]    BLOCK is that file; mode 644, or 755 where it begins with #!
//	copy HOSTS PATH FILE      FILE of this repository is put there, with its mode;
//	                          n1:/root/file is what n1 has at that moment
//	start HOSTS               the daemon, through systemd where there is one
//	stop HOSTS                the daemon, cleanly
//	kill havend HOSTS         the daemon alone, SIGKILL; systemd starts it again
//	upgrade HOSTS             other programs are put in place, after `from` those under test; nothing is restarted
//	downgrade HOSTS           the same with the programs of the line `from`
//	run HOSTS: COMMAND        a shell command, or a BLOCK of them (sh -e), which has to
//	                          succeed; `run n1 fails:` has to fail, `run n1 exits 5:` with 5;
//	                          the default timeout is 2m: `run n1 within 5m:`
//	order WORDS…              haven resource or haven node, on a node that is up:
//	                          order move web n2, order standby n1
//	follow HOST PATH [back] [pausing TIME]   the plan that haven convert has printed into that file,
//	                          or its way back, word for word; HOST is "this machine". It pauses after
//	                          each node's part of a step. Needs `packages openssh-server`
//	follow HOST PATH stops TEXT   the same, but a command has to fail and print TEXT
//	power-cut HOSTS           as a pulled plug does
//	power-on HOSTS            boots it, with the disks it had; its daemon starts at boot
//	pause HOSTS, resume HOSTS all processes freeze, and thaw
//	freeze HOSTS TIME         nothing runs for that long, but the clocks do; only in the kernel lab
//	cut HOSTS [LINK]          unplugs one link, or all; join plugs it back in
//	join HOSTS [LINK]
//	hang-disks HOSTS          their extra disks stop answering; see [DiskFaults]
//	throttle-disks HOSTS N    each of those disks completes N requests per second; only in the kernel lab
//	restore-disks HOSTS       ends either fault
//	background HOST NAME: COMMAND   runs during the following steps
//	end NAME                  kills it
//	watch HOST NAME: COMMAND  runs in a loop, usually on a client, for `stall`;
//	                          the step ends with its first success
//	wait TIME
//	repeat N                  the steps of its BLOCK, that many times
//
// # Expectations
//
//	expect CLAIM              now
//	expect within TIME CLAIM  becomes true within TIME
//	expect for TIME CLAIM     stays true for TIME
//	measure NAME within TIME CLAIM   like expect within; prints the time since the start of
//	                          the last step that was not an expectation
//	stall NAME [below TIME]   prints the longest time without success of a watch, since it began
//	                          or since its last stall
//
// where CLAIM is
//
//	group G runs on HOSTS     one of them reports running it, and no other node that has its addresses does
//	group G runs nowhere      no node reports running it
//	group G is STATE          as in haven status: stopped, failed, blocked …
//	HOSTS online              each reports exactly these as online and voting
//	HOST is off
//	HOST: COMMAND             succeeds; also HOST fails: and HOST exits N:
//	HOST: COMMAND prints TEXT its output contains TEXT, however it ends; with fails or exits N both
//	NAME ends                 the background command has succeeded; NAME fails
//	NAME prints TEXT          it has ended and its output contains TEXT; the first line is shown
//	NAME goes on              it has not ended
package scenario
