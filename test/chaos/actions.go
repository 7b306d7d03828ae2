package main

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/site"
)

// action is something that happens to a cluster. To add one, add a row to a table below, and give it a weight in a mix.
type action struct {
	name string
	// play returns an error if the action was refused or interrupted. Unless the action is robust, that is a violation
	// only if nothing else has happened in the step.
	play   func(*actor) error
	traits trait
	// duration is about how long the action takes. An interruption or a second action comes within this time. An action
	// without a duration is not interrupted.
	duration time.Duration
}

// trait is a set of facts about an action, which say how it is played and which checks apply to its step.
type trait uint

const (
	// robust actions cope with whatever else happens, so each of their errors is a violation.
	robust trait = 1 << iota
	// A command is typed by an operator on a node, and can be killed.
	command
	// onWitness marks a command that also runs on a witness, which refuses requests.
	onWitness
	// onStranger marks an action whose target is not a member.
	onStranger
	// An action that is played alone has no companions.
	alone
	needsFencing

	// In an ambiguous fault a dead owner looks like one that is cut off or paused. A group that requires nothing may
	// then briefly have two owners.
	ambiguous
	// A fault that partitions splits the network once.
	partitions
	// A fault that unplugs takes the carrier away, so that the kernels have to find their neighbors again.
	unplugs
	// A fault that shutsDown makes a voter absent. So does a long silence; see hadLongSilence.
	shutsDown
	// During a harmless action every node stays responsive, so none may be fenced.
	harmless
	// An action that endsDaemon may give a daemon a reason to end by itself.
	endsDaemon
	// An action that leavesPast gives the log a configuration that no longer holds. The drill then restarts a daemon.
	leavesPast
	// A fault that sparesOwner hits only a standby or the witness.
	sparesOwner

	partition = robust | ambiguous | partitions
)

func (a action) is(t trait) bool { return a.traits&t != 0 }

var actions = slices.Concat(faultActions, orderActions, handActions, routineActions, editActions, memberActions, damageActions)

// faultActions have been undone when they return.
var faultActions = []action{
	{"cut-off", (*actor).cutOff, partition, 0},
	{"unplugged", (*actor).unplug, partition | unplugs, 0},
	{"one-link-unplugged", (*actor).unplugOneLink, partition | unplugs, 0},
	{"split", (*actor).split, partition, 0},
	{"one-way-cut", (*actor).cutOneWay, partition, 0},
	{"two-way-cut", (*actor).cutBothWays, partition, 0},
	{"deaf", (*actor).deafen, partition, 0},
	{"mute", (*actor).mute, partition, 0},
	{"link-down", (*actor).takeLinkDown, partition, 0},
	{"flapping", (*actor).flap, robust | ambiguous, 0},
	{"network-restarted", (*actor).restartNetwork, robust | ambiguous, 0},
	{"interface-renamed", (*actor).renameInterface, robust | harmless, 0},
	{"interface-removed", (*actor).removeInterface, robust | ambiguous, 0},
	{"events-lost", (*actor).loseEvents, robust | ambiguous, 0},
	{"daemon-paused", (*actor).pauseDaemon, robust | ambiguous, 0},
	{"node-paused", (*actor).pauseMachine, robust | ambiguous, 0},
	{"daemon-killed", (*actor).killDaemon, robust | ambiguous, 0},
	{"all-daemons-killed", (*actor).killAllDaemons, robust | ambiguous, 0},
	{"power-cut", (*actor).cutPower, robust, 0},
	{"power-cut-of-all", (*actor).cutAllPower, robust, 0},
	{"daemon-stopped", (*actor).stopDaemon, robust | shutsDown | harmless, 0},
	{"all-daemons-stopped", (*actor).stopAllDaemons, robust | shutsDown, 0},
	{"disks-full", (*actor).fillDisks, robust, 0},
	{"service-killed", (*actor).killService, robust | harmless, 0},
	{"stop-hangs", (*actor).hangStop, robust, 0},
	{"address-removed", (*actor).removeAddress, robust | harmless, 0},
	{"fence-device-fails", (*actor).failFenceDevice, robust | needsFencing, 0},
	{"fence-device-hangs", (*actor).hangFenceDevice, robust | needsFencing, 0},
	{"fence-device-slow", (*actor).slowFenceDevice, robust | needsFencing, 0},
}

// orderActions are given in the midst of faults, and may get no answer.
var orderActions = []action{
	{"order-move", order(api.RequestMove), robust | harmless, 0},
	{"order-ban", order(api.RequestBan), robust | harmless, 0},
	{"order-clear", order(api.RequestClear), robust | harmless, 0},
	{"order-standby", order(api.RequestStandby), robust | harmless, 0},
	{"order-online", order(api.RequestOnline), robust | harmless, 0},
	{"order-stop", order(api.RequestStop), robust | harmless, 0},
	{"order-start", order(api.RequestStart), robust | harmless, 0},
	{"order-restart", order(api.RequestRestart), robust | harmless, 0},
	{"order-maintenance", (*actor).orderMaintenance, robust | harmless, 0},
	{"order-fence", (*actor).orderFence, robust | needsFencing, 0},
	{"force-reload", (*actor).forceReload, robust | harmless, 0},
	{"force-apply", (*actor).forceApply, robust | harmless, 0},
}

// handActions are for a cluster whose only group is storage. What they leave undone, the status has to ask for.
var handActions = []action{
	{"work-in-maintenance", (*actor).workInMaintenance, robust, 0},
	{"move-outside-maintenance", (*actor).moveOutsideMaintenance, robust | harmless, 0},
	{"start-beside-a-mount", (*actor).startBesideMount, robust | harmless, 0},
	{"bystander-fails", (*actor).failBystander, robust | sparesOwner, 0},
}

// routineActions are the daily work on a healthy cluster.
var routineActions = []action{
	{"move-address", (*actor).moveAddress, command | harmless, 0},
	{"move-service", (*actor).moveService, command | harmless, 0},
	{"routine-apply", (*actor).routineApply, command | harmless, 0},
	{"clear", (*actor).clear, command | harmless, 0},
	{"history", shell("haven history"), command | harmless, 0},
}

// These actions are also played whenever a growing cluster lacks a member or its groups.
var (
	initAction  = action{"init", (*actor).initCluster, command | onStranger, 600 * time.Millisecond}
	joinAction  = action{"join", (*actor).join, command | onStranger, 3 * time.Second}
	applyAction = action{"apply", (*actor).apply, command, 200 * time.Millisecond}
)

// editActions change the configuration.
var editActions = []action{
	applyAction,
	{"apply-typo", (*actor).applyTypo, command, 200 * time.Millisecond},
	{"change-line", (*actor).changeLine, command, 300 * time.Millisecond},
	{"rename", (*actor).rename, command | leavesPast, 500 * time.Millisecond},
	{"regroup", (*actor).regroup, command | leavesPast, 800 * time.Millisecond},
	{"reorder", (*actor).reorder, command, 300 * time.Millisecond},
	{"shorten", (*actor).shorten, command | leavesPast, 300 * time.Millisecond},
	{"delete", (*actor).deleteGroup, command | leavesPast, 600 * time.Millisecond},
	{"change-timing", (*actor).changeTiming, command, time.Second},
	{"edit-and-reload", (*actor).editAndReload, command, 200 * time.Millisecond},
	{"edit", (*actor).editInEditor, command, 300 * time.Millisecond},
	{"rollback", (*actor).rollBack, command, 600 * time.Millisecond},
	{"reload", shell(reloadScript), command | onWitness, 100 * time.Millisecond},
}

// memberActions are what an operator does to the members.
var memberActions = []action{
	{"leave", (*actor).leave, command | onWitness | endsDaemon, time.Second},
	{"forget", (*actor).forget, endsDaemon, 5 * time.Second},
	{"replace", (*actor).replace, command | onWitness, 8 * time.Second},
	{"join-again", (*actor).joinAgain, command | onWitness, 100 * time.Millisecond},
	{"remove", (*actor).remove, endsDaemon, 5 * time.Second},
	{"lose-majority", (*actor).loseMajority, command | endsDaemon, 5 * time.Second},
	{"renew", shell(renewScript), command | onWitness | endsDaemon, time.Second},
	{"maintenance", (*actor).maintenance, command, time.Second},
	{"cluster-stop", (*actor).stopCluster, command | leavesPast, 2 * time.Second},
	{"rotate-key", (*actor).rotateKey, command | leavesPast, 1200 * time.Millisecond},
	{"look", shell(readOnlyScript), command | onWitness, 500 * time.Millisecond},
	{"reboot", (*actor).reboot, 0, time.Second},
}

// damageActions break a machine, and leave it to the operator.
var damageActions = []action{
	{"crash", func(t *actor) error { return t.target.CrashDaemon() }, 0, 500 * time.Millisecond},
	{"file-broken", shell("echo 'half a line' >>" + site.ConfigFile), 0, time.Second},
	{"file-missing", shell("rm -f " + site.ConfigFile), 0, time.Second},
	{"file-stale", (*actor).staleFile, 0, time.Second},
	{"file-read-only", (*actor).readOnlyFile, 0, time.Second},
	{"key-lost", (*actor).loseKey, endsDaemon, time.Second},
	{"host-name", (*actor).changeHostName, endsDaemon, time.Second},
	{"tcp-closed", (*actor).closeTCP, 0, time.Second},
	{"no-descriptors", (*actor).exhaustDescriptors, endsDaemon, 4 * time.Second},
	{"no-processes", (*actor).exhaustProcesses, endsDaemon, 4 * time.Second},
	{"log-blocked", (*actor).blockLog, 0, time.Second},
	{"service-hangs", (*actor).hangService, 0, 4 * time.Second},
	{"slow-disk", (*actor).slowDisk, 0, 10 * time.Second},
	{"packet-loss", (*actor).losePackets, 0, 10 * time.Second},
	// A companion that removes the third member would leave two nodes that cannot reach each other, and both would take
	// over, as they are configured to.
	{"path-cut", (*actor).cutPath, alone, 10 * time.Second},
}

// shell makes an action of a script.
func shell(script string) func(*actor) error {
	return func(t *actor) error { return t.exec(script) }
}
