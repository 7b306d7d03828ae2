package ocf

import (
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// logicalUnit is the agent that exports one disk over iSCSI.
const logicalUnit = scheme + "heartbeat:iSCSILogicalUnit"

// iscsiWarnings warns about settings of a resource that can make initiators lose the disk.
func iscsiWarnings(c *agents.Call) (warnings []problem.Problem) {
	r := &c.Definition.Resources[len(c.Earlier)]
	if r.Agent != logicalUnit {
		return nil
	}
	if missing := missingIdentity(r); len(missing) > 0 {
		warnings = append(warnings, agents.Warningf("identity", "it has no %s: initiators identify the disk by a default ID that changes "+
			"with the resource and group names, and that two disks may share; set it in params (for a disk in use, "+
			"to the value that its initiators see now)", strings.Join(missing, " and no ")))
	}
	if other := findDuplicateIdentity(c.Cluster, r); other != "" {
		warnings = append(warnings, agents.Warningf("duplicate", "it has the same scsi_id or scsi_sn as %s: "+
			"initiators may treat the two as one disk; use unique values", other))
	}
	if hasUnblockedAddress(c.Earlier) {
		warnings = append(warnings, agents.Warningf("address", "a virtual IP starts before this disk and stops after it: "+
			"initiators that find the target without the disk get I/O errors; put the virtual IP last in the line"))
	}
	return warnings
}

func paramValue(r *config.Resource, key string) string {
	v, _ := r.Param(key)
	return v
}

// usesTgt reports whether tgt serves the disk. By default the agent prefers tgt to LIO.
func usesTgt(r *config.Resource) bool {
	implementation := paramValue(r, "implementation")
	return implementation == "tgt" || implementation == "" && process.Find("tgtadm") != ""
}

// missingIdentity returns the parameters that the agent would derive from a name that may change. LIO has no scsi_id.
func missingIdentity(r *config.Resource) (missing []string) {
	if paramValue(r, agents.InstanceParameter) != "" {
		return nil
	}
	if paramValue(r, "scsi_id") == "" && usesTgt(r) {
		missing = append(missing, "scsi_id")
	}
	if paramValue(r, "scsi_sn") == "" {
		missing = append(missing, "scsi_sn")
	}
	return missing
}

// findDuplicateIdentity returns an earlier disk with r's SCSI ID or serial number, as GROUP/RESOURCE, or "".
func findDuplicateIdentity(c *config.Cluster, r *config.Resource) string {
	for _, g := range c.Groups {
		for k := range g.Resources {
			other := &g.Resources[k]
			if other == r {
				return ""
			}
			same := func(key string) bool { return paramValue(r, key) != "" && paramValue(r, key) == paramValue(other, key) }
			duplicate := same("scsi_id") || same("scsi_sn")
			if other.Agent == logicalUnit && !same("path") && duplicate {
				return g.Name + "/" + other.Name
			}
		}
	}
	return ""
}

// hasUnblockedAddress reports whether the resources include an address, and no portblock that keeps initiators out.
func hasUnblockedAddress(earlier []config.Resource) (reachable bool) {
	for k := range earlier {
		r := &earlier[k]
		if strings.HasSuffix(r.Agent, "portblock") {
			return false
		}
		_, address := r.ServiceAddress()
		reachable = reachable || address
	}
	return reachable
}
