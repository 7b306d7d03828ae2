package doctor

import (
	"haven/control"
	"haven/problem"
)

// declared has the codes of this package.
var declared = map[problem.Code]bool{}

// declare declares the code of a kind. If the kind endangers a failover, the daemon looks for such problems too; see
// Surveyor. Otherwise only haven doctor reports them.
func declare(code problem.Code, k problem.Kind) problem.Code {
	declared[code] = true
	return problem.Declare(code, k)
}

// The kinds of the checks and of the comparisons.
var (
	kindNotChecked = kind{
		code: declare("not-checked", problem.Kind{
			Meaning: "Haven cannot check a node for what would break a failover, because the checks have failed or timed out. " +
				"The groups are not affected, but a new fault of that node may go unnoticed.",
			Advice: "Check the node's load with `uptime`, and its free memory with `free`. If the cause names a program, find out " +
				"why that program fails. Haven retries automatically.",
			EndangersFailover: true,
		}),
		level:  problem.Warn,
		impact: "a fault of this node's network, units, users, hooks or agents may go unnoticed",
	}
	kindNetworkd = kind{
		code: declare("networkd", problem.Kind{
			Meaning: "systemd-networkd or netplan removes addresses that it has not configured itself. Virtual IPs disappear briefly " +
				"when you run `netplan apply` or restart systemd-networkd.",
			Advice: "Tell systemd-networkd or netplan to keep these addresses. `haven doctor` prints the command; run it while no " +
				"group is running on the node.",
		}),
		level:  problem.Warn,
		impact: "virtual IPs disappear briefly at netplan apply, and when systemd-networkd is restarted",
	}
	kindNetworkManager = kind{
		code: declare("networkmanager", problem.Kind{
			Meaning: "NetworkManager removes the addresses of an interface, including virtual IPs, when the interface loses its " +
				"carrier.",
			Advice: "Set `ignore-carrier` in NetworkManager's configuration. `haven doctor` prints the command.",
		}),
		level:  problem.Warn,
		impact: "virtual IPs are lost after the link has been down for a few seconds",
	}
	kindConfiguration = kind{
		code: declare("configuration", problem.Kind{
			Meaning: "`haven doctor` has found an error or a warning in the configuration on a node.",
			Advice:  "Run `haven configure verify` on that node to see the file and the line.",
		}),
		level:  problem.Warn,
		impact: "a group may fail to start on this node, or not run as intended",
	}
	kindScripts = kind{
		code: declare(scriptFault, problem.Kind{
			Meaning: "The script of a health check, a hook or a resource cannot run on a node, or it stops or queries keepalived or " +
				"Heartbeat, which has no effect under Haven.",
			Advice:            "Run `haven doctor`, which names the script and the fix. See [the migration guide](../how-to/migrate.md).",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "the health check will fail, or the hook will have no effect",
	}
	kindChecks = kind{
		code: declare("checks", problem.Kind{
			Meaning: "On a machine where havend is not running, as before a migration, a configured health check fails when Haven " +
				"tries it. Or the check monitors the cluster manager that Haven will replace.",
			Advice: "Repair the service or the check's script. If the check is not needed, remove it from `haven.toml` on all nodes.",
		}),
		level:  problem.Warn,
		impact: "groups that need the check avoid this node",
	}
	kindManagers = kind{
		code: declare("managers", problem.Kind{
			Meaning: "Another cluster manager, such as Pacemaker, Heartbeat or keepalived, is running on a node or is enabled at boot. " +
				"Two managers may claim the same virtual IP, or stop each other's services.",
			Advice: "If Haven is to take over its services, follow [the migration guide](../how-to/migrate.md). Otherwise stop and " +
				"disable the other manager.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "two cluster managers claim the same virtual IP, or stop each other's services",
	}
	kindCloud = kind{
		code: declare("cloud", problem.Kind{
			Meaning: "The node runs in a cloud, where a virtual IP moves only if the cloud's network is told about the move. Clients " +
				"may not reach the virtual IP after a failover.",
			Advice: "Add a resource that moves the address in the cloud, or allow the address on each node's port. See [virtual IPs " +
				"in a cloud](../how-to/networks.md#clouds).",
			EndangersFailover: true,
		}),
		level:  problem.Warn,
		impact: "clients cannot reach a virtual IP after it has moved",
	}
	kindDaemon = kind{
		code: declare(control.DaemonCheck, problem.Kind{
			Meaning: "On a node, havend has failed, keeps restarting, or is not enabled at boot. No group can fail over to a node on " +
				"which havend is not running.",
			Advice: "Run `journalctl -u havend` on the node to see why havend has failed. To start it at boot, run `systemctl enable " +
				"havend`.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "this node is not in the cluster, so no group can fail over to it",
	}
	kindConfinement = kind{
		code: declare("confinement", problem.Kind{
			Meaning: "SELinux or AppArmor has denied access to a service, or to Haven itself, in the last day. The service may fail to " +
				"start on this node.",
			Advice: "Allow the access, and do not turn SELinux or AppArmor off. See [SELinux and " +
				"AppArmor](security.md#selinux-and-apparmor).",
		}),
		level:  problem.Warn,
		impact: "a service may fail to start on this node although it starts on others",
	}
	kindSELinux = kind{
		code: declare("selinux", problem.Kind{
			Meaning: "SELinux is enforcing, but havend runs without Haven's policy module. SELinux may then block a resource during a " +
				"failover.",
			Advice: "Install the policy module. See [SELinux and AppArmor](security.md#selinux-and-apparmor).",
		}),
		level:  problem.Warn,
		impact: "SELinux may block DRBD, the NFS server or a monitoring agent, so that a failover can fail",
	}
	kindHostname = kind{
		code: declare("hostname", problem.Kind{
			Meaning: "The host name of a node is not listed in `[nodes]`, or will change at the next boot.",
			Advice: "Set the host name permanently with `hostnamectl set-hostname NAME`. If cloud-init manages the machine, also set " +
				"`preserve_hostname: true`.",
		}),
		level:  problem.Warn,
		impact: "a new node cannot find itself in [nodes], and DRBD cannot find its resources",
	}
	kindNames = kind{
		code: declare("names", problem.Kind{
			Meaning: "The host name of a fence device or a mail server does not resolve on a node.",
			Advice:  "Use the IP address instead of the name, or add the name to `/etc/hosts`.",
		}),
		level:  problem.Warn,
		impact: "a fence device or mail server is unreachable when it is needed",
	}
	kindFilter = kind{
		code: declare("filter", problem.Kind{
			Meaning: "The kernel's reverse path filter (`rp_filter`) drops the packets that arrive on one of the cluster's links, so " +
				"that link provides no redundancy.",
			Advice:            "Set `rp_filter` to 2 for the interface. `haven doctor` prints the command.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "the second link receives nothing, so there is no redundancy",
	}
	kindNeighbours = kind{
		code: declare("neighbours", problem.Kind{
			Meaning: "Two interfaces of a node are in the same network, and answer ARP requests for each other's addresses. Some " +
				"clients may then be unable to reach a virtual IP.",
			Advice: "Set the sysctls `arp_ignore` to 1 and `arp_announce` to 2. `haven doctor` prints the command.",
		}),
		level:  problem.Warn,
		impact: "only some clients can reach a virtual IP",
	}
	kindSource = kind{
		code: declare("source", problem.Kind{
			Meaning: "One of the node's own routes has a virtual IP as its source address. When the virtual IP moves away, the kernel " +
				"deletes the route, and the node may become unreachable.",
			Advice:            "Remove `src` from that route. Add an `IPsrcaddr` or `route` resource to the group instead.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "when a group moves away, the node loses routes and may become unreachable",
	}
	kindMasquerade = kind{
		code: declare("masquerade", problem.Kind{
			Meaning: "A firewall that synchronizes its connections with conntrackd uses masquerading, which may pick the node's own " +
				"address. That address does not fail over, so the connections break in a failover.",
			Advice: "Use SNAT to the virtual IP instead of masquerading. " +
				"See [firewall failover](../how-to/dns-and-firewall.md#a-firewall-or-router).",
			EndangersFailover: true,
		}),
		level:  problem.Warn,
		impact: "connections through this firewall break when its virtual IP moves",
	}
	kindContainers = kind{
		code: declare("containers", problem.Kind{
			Meaning: "A container of a group has a restart policy, so the container engine starts it without Haven. After a reboot, " +
				"the container may run on both nodes.",
			Advice: "Remove `--restart` from the container's command, or `restart:` from its Compose file, and recreate the " +
				"container. See [container failover](../how-to/containers.md).",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "the container engine starts the container itself, on both nodes after a reboot",
	}
	kindShutdown = kind{
		code: declare("shutdown", problem.Kind{
			Meaning: "When the machine shuts down, a group's container is stopped before Haven has stopped the group, so clients get " +
				"errors.",
			Advice: "Change the container's systemd unit as `haven doctor` describes. See [container " +
				"failover](../how-to/containers.md).",
		}),
		level:  problem.Warn,
		impact: "the container exits before its group is stopped, and clients get errors",
	}
	kindCable = kind{
		code: declare("cable", problem.Kind{
			Meaning: "Two links of the cluster use the same network interface, so both links would fail at the same time.",
			Advice:  "Give one of the links its own network card and switch.",
		}),
		level:  problem.Warn,
		impact: "both links fail at the same time",
	}
	kindPauses = kind{
		code: declare("pauses", problem.Kind{
			Meaning: "In the last day, havend was stalled for at least half of `deadtime`, for example by a snapshot of the virtual " +
				"machine. Late heartbeats can cause a needless failover.",
			Advice: "Look for snapshots, live migrations, CPU steal time and swapping. If you cannot avoid the pauses, [raise " +
				"`deadtime`](../how-to/change-configuration.md#tune-the-failover-time).",
		}),
		level:  problem.Warn,
		impact: "late heartbeats can get a healthy node declared dead, causing a needless failover",
	}
	kindUpgrade = kind{
		code: declare("upgrade", problem.Kind{
			Meaning: "A new version of havend is installed, but the old version is still running. The new version would first start at " +
				"an unplanned time, such as the next boot.",
			Advice: "Run `haven node renew` on the node, which restarts havend while the services keep running. See [upgrading " +
				"Haven](../how-to/upgrade.md).",
		}),
		level:  problem.Warn,
		impact: "the new version will first start at an unplanned time, such as the next boot",
	}
	kindWatchdog = kind{
		code: declare("watchdog", problem.Kind{
			Meaning: "A node has no watchdog device, or systemd is using its only one. Haven cannot arm the watchdog, so the node " +
				"would not be reset if it hung.",
			Advice: "Load a watchdog driver, or tell systemd not to use the watchdog; `haven doctor` prints the command. See [the " +
				"watchdog guide](../how-to/watchdog.md).",
		}),
		level:  problem.Warn,
		impact: "havend cannot arm the watchdog, so a hung node is not reset",
	}
	kindClock = kind{
		code: declare("clock", problem.Kind{
			Meaning: "No time synchronization service (NTP) is running on a node, or the clock is not synchronized. Failover does not " +
				"depend on the clock, but the logs of the nodes are hard to compare.",
			Advice: "Enable a time synchronization service, and check that it can reach its servers.",
		}),
		level:  problem.Warn,
		impact: "log timestamps cannot be compared, and certificate checks may fail",
	}
	kindSilence = kind{
		code: declare("silence", problem.Kind{
			Meaning: "Neither alerts nor metrics are configured, so a failure can go unnoticed until a second failure takes the " +
				"service down.",
			Advice: "Set up [alerts](../how-to/monitoring.md#send-alerts) or [monitoring](../how-to/monitoring.md).",
		}),
		level:  problem.Warn,
		impact: "a failure goes unnoticed until a second failure takes the service down",
	}
	kindFiles = kind{
		code: declare("files", problem.Kind{
			Meaning: "Before a migration, `haven.toml` or the cluster key differs between the nodes. The nodes would not form one " +
				"cluster, and each node would start the groups.",
			Advice:            "Copy the correct file to the other nodes.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "the nodes would not form one cluster, and each would start the groups",
	}
	kindScriptCopies = kind{
		code: declare("script-copies", problem.Kind{
			Meaning: "Before a migration, a script that the configuration uses differs between the nodes.",
			Advice: "Nothing, if the difference is intended, because each node runs its own copy. Otherwise copy the correct script " +
				"to the other nodes.",
		}),
		level:  problem.Warn,
		impact: "none if that is intended: each node runs its own copy, as it does now",
	}
	kindUsers = kind{
		code: declare("users", problem.Kind{
			Meaning: "The user of a service with storage has different user or group IDs on the nodes. After a failover, the service " +
				"may be unable to read its own files.",
			Advice: "Give the user the same IDs on all nodes with `usermod -u` and `groupmod -g`. Then change the owner of the files " +
				"that still have the old IDs.",
			EndangersFailover: true,
		}),
		level:  problem.Crit,
		impact: "after a failover, a service may be unable to read its own files",
	}
	kindPackages = kind{
		code: declare("packages", problem.Kind{
			Meaning: "The nodes have different versions of a service installed. After a failover, the service may be incompatible with " +
				"its data or its configuration.",
			Advice: "Install the same version on all nodes. Upgrade the node that does not run the group first.",
		}),
		level:  problem.Warn,
		impact: "after a failover, a service may be incompatible with its data or configuration",
	}
	kindImages = kind{
		code: declare("images", problem.Kind{
			Meaning: "A container image that a group uses is missing on a node. A failover to that node would have to wait for a " +
				"registry, or would fail.",
			Advice:            "Pull or load the same image on every node.",
			EndangersFailover: true,
		}),
		level:  problem.Warn,
		impact: "a failover has to download the image first, or fails",
	}
	kindStartHook = kind{
		code: declare("start-hook", problem.Kind{
			Meaning:           "The start hook of a group can run on one of the group's nodes, but not on another.",
			Advice:            "Install the hook's executable on every node of the group.",
			EndangersFailover: true,
		}),
		level:  problem.Warn,
		impact: "a failover to this node may be incomplete, because the start hook cannot run",
	}
	kindReboots = kind{
		code: declare("reboots", problem.Kind{
			Meaning: "unattended-upgrades is set to reboot several nodes at the same time.",
			Advice: "Let `haven node reboot` do the reboots, so that the nodes take turns. See [rebooting without an " +
				"outage](../how-to/maintenance.md#reboot-a-node-for-patching).",
		}),
		level:  problem.Warn,
		impact: "all nodes reboot at the same time",
	}
)
