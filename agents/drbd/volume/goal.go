package volume

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/agents/drbd"
)

// Goal is [Create], [Resync], [Grow] or [Delete].
type Goal interface {
	// decide returns what to do next. It is pure. An error is a refusal.
	decide(s *situation) (decision, error)
}

// situation is all that a decision depends on.
type situation struct {
	resource   string
	copies     [2]*Copy
	confirmed  []string        // NODE:DEVICE
	taken      []Step          // by this run
	unattended bool            // see Command.Unattended
	blank      map[string]bool // whether each disk that this run has read is all zeros, by NODE:DEVICE
}

// decision has at most one field set. The zero value means that the goal is reached.
type decision struct {
	step       Step
	confirm    []Overwrite
	checkBlank *Copy  // the copy whose small disk is to be read
	wait       string // what DRBD is doing
}

// Overwrite is a loss of data that the operator must confirm.
type Overwrite struct {
	Target string // NODE:DEVICE
	Reason string // a sentence that says what would be lost
}

// Step is one change on one node.
type Step struct {
	Node   string `json:"-"`
	Action Action `json:"action"`
	// Arg is the text of the resource file, the type of the file system, or keepRole.
	Arg string `json:"arg,omitempty"`
}

// keepRole tells finishFormat not to demote a volume that is in use by now.
const keepRole = "keep-role"

// Action is the kind of a step.
type Action string

const (
	// claim only changes the revision; see Command.take.
	claim          Action = "claim"
	wipe           Action = "wipe"
	writeFile      Action = "write-file"
	createMetadata Action = "create-metadata"
	bringUp        Action = "up"
	format         Action = "format"
	finishFormat   Action = "finish-format"
	discardChanges Action = "discard"
	discardCopy    Action = "discard-copy"
	invalidate     Action = "invalidate"
	resize         Action = "resize"
	growFilesystem Action = "grow-filesystem"
	takeDown       Action = "down"
	removeFile     Action = "remove-file"
)

// descriptions has the progress message of each action.
var descriptions = map[Action]string{
	claim:          "checking for other commands",
	wipe:           "erasing the disk's signatures",
	writeFile:      "writing the resource file",
	createMetadata: "creating the metadata",
	bringUp:        "bringing the resource up",
	format:         "initializing the volume",
	finishFormat:   "finishing the initialization",
	discardChanges: "discarding the blocks that differ",
	discardCopy:    "discarding the replica, for a full resync",
	invalidate:     "starting a full resync",
	resize:         "resizing the DRBD device",
	growFilesystem: "growing the file system",
	takeDown:       "taking the resource down",
	removeFile:     "removing the resource file",
}

func (c *Copy) busyText() string {
	return fmt.Sprintf("%s: an earlier step is still in progress, %s (%v)", c.Node, descriptions[c.Busy], c.BusyFor.Round(time.Second))
}

func do(c *Copy, action Action) decision { return doWith(c, action, "") }

func doWith(c *Copy, action Action, arg string) decision {
	return decision{step: Step{Node: c.Node, Action: action, Arg: arg}}
}

func (s *situation) hasTaken(c *Copy, action Action) bool {
	return slices.ContainsFunc(s.taken, func(t Step) bool { return t.Node == c.Node && t.Action == action })
}

// isRepetition reports whether a step has been taken already, so that taking it again would not help.
// Only a connection that was refused is worth another try, once the data has been changed.
func (s *situation) isRepetition(step Step) bool {
	for _, earlier := range slices.Backward(s.taken) {
		if earlier == step {
			return true
		}
		if step.Action == bringUp && earlier.Action != bringUp {
			return false
		}
	}
	return false
}

// targetOf returns NODE:DEVICE, by which the operator confirms that a copy may be overwritten.
func targetOf(c *Copy) string { return c.Node + ":" + storageOf(c) }

// storageOf returns the path of a copy's disk or, if the copy has no single disk, the path of the DRBD device.
func storageOf(c *Copy) string { return cmp.Or(c.Disk.Path, c.DevicePath()) }

// unconfirmed returns the question about overwriting a copy, or nil if the operator has answered it.
func (s *situation) unconfirmed(c *Copy, reason string) []Overwrite {
	if slices.Contains(s.confirmed, targetOf(c)) {
		return nil
	}
	return []Overwrite{{Target: targetOf(c), Reason: fmt.Sprintf("%s on %s %s.", storageOf(c), c.Node, reason)}}
}

// awaitSync waits until both copies are connected and UpToDate.
func (s *situation) awaitSync() decision {
	for _, c := range s.copies {
		if !c.Device.Connected {
			return decision{wait: "waiting for DRBD to connect"}
		}
	}
	for _, c := range s.copies {
		if c.Device.State == drbd.UpToDate {
			continue
		}
		if c.Device.Sync != "" {
			return decision{wait: fmt.Sprintf("%s: resync: %s", c.Node, c.Device.Sync)}
		}
		return decision{wait: fmt.Sprintf("%s: waiting for the disk, which is %s", c.Node, c.Device.State)}
	}
	return decision{}
}

// next decides by the goal, unless a node is still busy with a step of another command.
func (s *situation) next(goal Goal) (decision, error) {
	for i, c := range s.copies {
		if c.Busy == "" {
			continue
		}
		// If the peer has lost power during mkfs, DRBD has frozen the writes until the peer is back.
		peer := s.copies[1-i]
		isPeerDown := peer.ownsDisk() && peer.Disk.Metadata == usedMetadata && peer.Device.State == ""
		if c.Busy == format && isPeerDown {
			return do(peer, bringUp), nil
		}
		return decision{wait: c.busyText()}, nil
	}
	return goal.decide(s)
}
