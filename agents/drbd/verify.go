package drbd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// Diagnose reports what is missing, and checks drbd.conf against the cluster's configuration where that is known.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	found := agents.Lacking(a.missingPrerequisite(ctx, c))
	if c.Cluster == nil {
		return found
	}
	k := a.kernel(c)
	conf, err := k.Conf(ctx)
	switch {
	case errors.Is(err, os.ErrNotExist), errors.Is(err, errNoPrograms), errors.Is(err, errNoRunner):
		return found
	case isRefusal(err):
		return append(found, refusalObstacle(err))
	case err != nil:
		return append(found, agents.Warningf("drbd.conf", "drbddisk: %v", err))
	}

	v := verifier{kernel: k, conf: conf, cluster: c.Cluster, group: c.Definition, resource: c.Resource, found: found}
	v.version, _, _ = k.version()
	v.checkResources()
	if !slices.ContainsFunc(c.Earlier, func(r config.Resource) bool { return r.Agent == "drbddisk" }) {
		v.checkFilesystems(len(c.Earlier))
		v.checkUsageCount()
		v.checkBootUnit()
	}
	return v.found
}

// verifier collects the warnings about one resource of a group.
type verifier struct {
	kernel   *Kernel
	conf     *Conf
	cluster  *config.Cluster
	group    *config.Group
	resource config.Resource
	version  string
	volume   string // the DRBD resource that is being checked, if any
	found    []problem.Problem
}

// Paths of the haven command. The suggested handlers name the first, unless this node has only the second.
const (
	packagedPath = "/usr/bin/haven"
	localPath    = "/usr/local/bin/haven"
)

func (v *verifier) fileExists(path string) bool {
	_, err := os.Stat(v.kernel.path(path))
	return err == nil
}

// warn adds a warning. The topic tells the warning apart from other warnings about a volume.
func (v *verifier) warn(topic, format string, args ...any) {
	v.add(agents.Doubtful, topic, format, args...)
}

// fault is like warn, for a problem that keeps this node from becoming Primary while its peer is down.
func (v *verifier) fault(topic, format string, args ...any) {
	v.add(agents.FailoverRisk, topic, format, args...)
}

func (v *verifier) add(code problem.Code, topic, format string, args ...any) {
	if !v.fileExists(packagedPath) && v.fileExists(localPath) {
		format = strings.ReplaceAll(format, packagedPath, localPath)
	}
	p := agents.Warningf(strings.TrimSpace(v.volume+" "+topic), "drbddisk: "+format, args...)
	p.Code = code
	if !slices.ContainsFunc(v.found, func(other problem.Problem) bool { return other.Headline == p.Headline }) {
		v.found = append(v.found, p)
	}
}

// names returns the DRBD resources that a drbddisk definition covers.
func (v *verifier) names(r config.Resource) []string {
	if name := Resource(r); name != "" {
		return []string{name}
	}
	var all []string
	for _, r := range v.conf.Resources {
		all = append(all, r.Name)
	}
	return all
}

func (v *verifier) checkUsageCount() {
	if findOption(v.conf.global, "usage-count") == "yes" {
		v.warn("usage-count", "usage-count yes: drbdadm reports to a server on the internet, and may wait for it: set usage-count no in global { }")
	}
}

// checkBootUnit warns if DRBD connects without the cluster's permission.
func (v *verifier) checkBootUnit() {
	const risk = "drbd.service is enabled, so DRBD connects a machine that was restored from a backup before Haven " +
		"can notice the restore, and may overwrite newer data: "
	switch {
	case !v.kernel.startsAtBoot():
	case v.conf.isAllManaged(v.cluster, v.kernel.hostname()):
		v.add(CodeUnsafeSetup, "drbd.service", risk+"run haven doctor --yes to disable it")
	default:
		v.warn("drbd.service", risk+"bring up the resources that no group uses in another way, and run systemctl disable drbd.service")
	}
}

// checkSuppliedPolicy warns if drbdadm adjust would remove the policy that Haven supplies.
func (v *verifier) checkSuppliedPolicy(r *ConfResource) {
	const risk = "%s: resource %s lacks fencing resource-and-stonith, so a failover just after drbdadm adjust can lose writes: "
	switch {
	case !r.losesPolicy() || len(v.group.Nodes) < 2:
	case r.hasOwnHandler():
		v.warn("policy", risk+`set it in %s, and write fence-peer "/usr/bin/haven drbd fence-peer" in place of your handler`,
			r.position(), r.Name, v.fencingSection())
	default:
		v.add(CodeUnsafeSetup, "policy", risk+"run haven doctor --yes to write that policy and Haven's handler into the file", r.position(), r.Name)
	}
}

// checkResources checks the section of each DRBD resource.
func (v *verifier) checkResources() {
	names := v.names(v.resource)
	if Resource(v.resource) == "" && v.hasOtherUsers() {
		v.warn("name",
			"without a resource name, drbddisk manages every resource of drbd.conf (%s), and other groups use some of them: write drbddisk::NAME",
			strings.Join(names, ", "))
	}
	for _, name := range names {
		r, ok := v.conf.Resource(name)
		if !ok {
			continue // a missing prerequisite
		}
		v.volume = name
		v.checkHosts(&r)
		v.checkReplicas(&r)
		if v.isSupplied() {
			v.checkSuppliedPolicy(&r)
		} else {
			v.checkFencing(&r)
		}
		v.checkHandlers(&r)
		v.checkOptions(&r)
		v.checkPeerTimeout(&r)
		v.checkUnsupported(&r)
	}
	v.volume = ""
}

// hasOtherUsers reports whether another group, or another resource of this one, uses DRBD as well.
func (v *verifier) hasOtherUsers() bool {
	n := 0
	for _, g := range v.cluster.Groups {
		for _, r := range g.Resources {
			if r.Agent == "drbddisk" {
				n++
			}
		}
	}
	return n > 1
}

// checkHosts checks the "on HOST" sections against the cluster's nodes.
func (v *verifier) checkHosts(r *ConfResource) {
	var nodes, named []string
	for _, n := range v.cluster.Nodes {
		nodes = append(nodes, n.Name)
	}
	floating := false
	for _, h := range r.Hosts {
		if len(h.Names) == 0 {
			floating = true
			continue
		}
		for _, name := range h.Names {
			node, ok := v.cluster.Node(r.NodeOf(v.cluster, name))
			if !ok {
				v.warn("on "+name, `%s: resource %s has "on %s", which matches no node of the cluster (%s) by name or address`,
					r.position(), r.Name, name, strings.Join(nodes, ", "))
				continue
			}
			named = append(named, node.Name)
			v.checkAddresses(r, &h, &node)
		}
	}

	if !floating {
		v.checkOwnHost(r)
		for _, n := range v.group.Nodes {
			if !slices.Contains(named, n) {
				v.warn("node "+n,
					`%s: group %s may run on %s, but resource %s has no "on %s": limit the group with nodes = […]`,
					r.position(), v.group.Name, n, r.Name, n)
			}
		}
	}
}

// checkOwnHost reports if drbd.conf has this machine's address under a name other than its host name.
func (v *verifier) checkOwnHost(r *ConfResource) {
	host := v.kernel.hostname()
	for _, h := range r.Hosts {
		if slices.ContainsFunc(h.Addresses, isLocal) && !slices.Contains(h.Names, host) {
			v.fault("hostname", `%s: DRBD finds this node's section by uname -n: write "on %s"`, r.position(), host)
		}
	}
}

// checkAddresses checks that a host's address is not that of another node.
func (v *verifier) checkAddresses(r *ConfResource, h *ConfHost, node *config.Node) {
	for _, n := range v.cluster.Nodes {
		for _, own := range n.Endpoints(0) {
			if a := own.Addr(); n.Name != node.Name && slices.Contains(h.Addresses, a) {
				v.warn(a.String(),
					"%s: resource %s has address %s for %s, but that is an address of node %s", r.position(), r.Name, a, node.Name, n.Name)
			}
		}
	}
}

// checkFilesystems checks that the group promotes the DRBD devices it mounts.
func (v *verifier) checkFilesystems(first int) {
	promoted := map[string]bool{}
	resourceOf := map[string]string{}
	for _, r := range v.conf.Resources {
		for _, h := range r.Hosts {
			for _, d := range h.Devices {
				resourceOf[d] = r.Name
			}
		}
		resourceOf["/dev/drbd/by-res/"+r.Name] = r.Name
	}
	for _, r := range v.group.Resources {
		if r.Agent != "drbddisk" {
			continue
		}
		for _, name := range v.names(r) {
			for d, resource := range resourceOf {
				if resource == name {
					promoted[d] = true
				}
			}
		}
	}

	for i, r := range v.group.Resources {
		if r.Agent != "Filesystem" {
			continue
		}
		device := r.Params["device"]
		if len(r.Args) > 0 {
			device = r.Args[0]
		}
		if !strings.HasPrefix(device, "/dev/drbd") {
			v.checkNotBackingDisk(r.Name, device)
			continue
		}
		base := device
		if rest, ok := strings.CutPrefix(device, "/dev/drbd/by-res/"); ok { // …/r0/0 is a volume of r0
			name, _, _ := strings.Cut(rest, "/")
			base = "/dev/drbd/by-res/" + name
		}
		switch {
		case promoted[base] && i < first:
			v.warn(r.Name, "%s mounts %s before drbddisk makes this node Primary: put drbddisk first", r.Name, device)
		case promoted[base] || strings.HasPrefix(device, "/dev/drbd/by-disk/"):
		case resourceOf[base] != "":
			v.warn(r.Name,
				"%s mounts %s, which is resource %s of drbd.conf; the group makes this node Primary for a different resource: write drbddisk::%s",
				r.Name, device, resourceOf[base], resourceOf[base])
		default:
			v.warn(r.Name, "%s mounts %s, which is not a device in drbd.conf", r.Name, device)
		}
	}
}

// checkNotBackingDisk warns if a file system is mounted from the disk below one of this node's DRBD devices.
func (v *verifier) checkNotBackingDisk(filesystem, device string) {
	for _, r := range v.conf.Resources {
		layout, _ := r.Layout(v.kernel.hostname())
		if slices.Contains(layout.Disks, device) {
			v.warn(filesystem, "%s mounts %s, the backing disk of resource %s, which bypasses replication: mount its /dev/drbdN",
				filesystem, device, r.Name)
		}
	}
}

// isSupplied reports whether the group requires quorum or fencing, so that Haven supplies what the file lacks. The default of
// requires is set only after a Review.
func (v *verifier) isSupplied() bool {
	if v.group.RequiresExplicit || v.group.Requires == config.RequiresQuorum || v.group.Requires == config.RequiresFencing {
		return v.group.Requires != config.RequiresNothing
	}
	return len(v.cluster.Fencing) > 0 || len(v.cluster.Voters()) >= 3 && v.cluster.Watchdog.Mode == config.WatchdogRequired
}

// checkReplicas refuses a third replica. The cluster records only whether one copy alone is complete, so it could not keep an
// outdated third copy from being promoted.
func (v *verifier) checkReplicas(r *ConfResource) {
	if r.replicas() <= 2 {
		return
	}
	p := agents.Warningf(r.Name+" replicas", "drbddisk: %s: resource %s has %d replicas, but Haven supports only two, and could promote "+
		"an outdated one: remove the other hosts from the resource", r.position(), r.Name, r.replicas())
	p.Code = agents.Invalid
	p.Level = problem.Crit
	v.found = append(v.found, p)
}

// checkFencing checks the fencing policy and its handler, for a group that gets neither from Haven.
func (v *verifier) checkFencing(r *ConfResource) {
	policy := r.Fencing()
	hasHandler := r.fencePeerHandler() != ""
	if r.option("handlers", "outdate-peer") != "" {
		v.warn("outdate-peer",
			`%s: handler outdate-peer is called fence-peer since DRBD 8.3: write fence-peer "/usr/bin/haven drbd fence-peer"`, r.position())
	}
	switch {
	case policy == "dont-care" && hasHandler:
		v.warn("policy",
			"%s: resource %s has a fence-peer handler, but no fencing policy, so the handler is never called: set fencing resource-and-stonith in %s",
			r.position(), r.Name, v.fencingSection())
	case policy == "dont-care" && !v.group.SplitBrain:
		v.warn("policy", `%s: resource %s has no fencing policy: if only the replication link fails, `+
			`the standby does not know that its data is outdated, and is promoted with stale data when this node fails; `+
			`set fencing resource-and-stonith in %s, and handlers { fence-peer "/usr/bin/haven drbd fence-peer"; }`,
			r.position(), r.Name, v.fencingSection())
	case policy != "dont-care" && !hasHandler:
		v.fault("handler", `%s: fencing %s without a fence-peer handler: the peer can never be outdated, `+
			`and a failover is refused while the peer is offline; `+
			`add handlers { fence-peer "/usr/bin/haven drbd fence-peer"; }`, r.position(), policy)
	}

	if policy == freezeWrites && len(v.cluster.Fencing) == 0 && (len(v.cluster.Voters()) < 3 || v.group.SplitBrain || v.group.RequiresExplicit) {
		v.warn("policy", "%s: fencing resource-and-stonith, but the cluster has no [fencing]: when the peer fails, "+
			"writes stay frozen until it is confirmed down; add a witness or fencing, or set resource-only",
			r.position())
	}
}

// checkPeerTimeout warns if the wait for a peer whose disk hangs is unlimited or long. The defaults are those of
// drbd.conf(5), and the unit of timeout is a tenth of a second.
func (v *verifier) checkPeerTimeout(r *ConfResource) {
	const advice = "set timeout 50; ko-count 3; in net { } on both nodes, and run drbdadm adjust"
	const maxSeconds = 25
	count, _ := strconv.Atoi(cmp.Or(r.option("net", "ko-count"), "7")) // drbdadm has accepted both numbers
	timeout, _ := strconv.Atoi(cmp.Or(r.option("net", "timeout"), "60"))
	seconds := count * timeout / 10
	switch {
	case count == 0:
		v.warn("ko-count", "%s: ko-count 0: if the standby's disk hangs, all writes wait without a limit; %s %s", r.position(), advice, r.Name)
	case seconds > maxSeconds:
		v.warn("ko-count", "%s: if the standby's disk hangs, all writes wait for %d s; %s %s", r.position(), seconds, advice, r.Name)
	}
}

// checkUnsupported warns about the features of DRBD 9 that duplicate Haven's witness and conflict with it.
func (v *verifier) checkUnsupported(r *ConfResource) {
	if quorum := r.option("options", "quorum"); quorum != "" && quorum != "off" {
		v.warn("quorum", "%s: quorum %s is not supported: without quorum DRBD freezes I/O, and the group cannot stop: "+
			"remove it, and use a witness and the fence-peer handler", r.position(), quorum)
	}
	for _, s := range findAll(r.body, "disk") {
		if s.word(1) == "none" {
			v.warn("diskless", "%s: disk none: a diskless tiebreaker is not supported, and its loss can freeze all writes: "+
				"remove that host from resource %s, and make it a witness of the cluster", r.position(), r.Name)
			return
		}
	}
}

// checkOptions warns about options that can lose data.
func (v *verifier) checkOptions(r *ConfResource) {
	if r.option("net", "allow-two-primaries") == "yes" {
		v.warn("allow-two-primaries",
			"%s: allow-two-primaries: DRBD then lets both nodes write, which destroys a file system such as ext4 or xfs: "+
				"remove it; a group has only one owner", r.position())
	}
	if r.option("startup", "become-primary-on") != "" {
		v.warn("become-primary-on",
			"%s: become-primary-on makes a node Primary at boot, outside the cluster's control: remove it", r.position())
	}
	if protocol := r.option("net", "protocol"); protocol == "A" || protocol == "B" {
		v.warn("protocol",
			"%s: protocol %s: a write is acknowledged before the peer has it on disk, and is lost in a failover; set protocol C", r.position(), protocol)
	}
	if r.option("disk", "on-io-error") == "pass_on" {
		v.warn("on-io-error",
			"%s: on-io-error pass_on: a disk error reaches the file system although the peer's data is good; set on-io-error detach", r.position())
	}
	if onNoData := r.option("options", "on-no-data-accessible"); onNoData == "io-error" || onNoData == "" && !v.isSupplied() {
		v.warn("on-no-data-accessible", "%s: resource %s: if the Primary's disk has failed, an interruption of the replication "+
			"gives clients I/O errors; set options { on-no-data-accessible suspend-io; } on both nodes, and run drbdadm adjust %[2]s",
			r.position(), phrase.Shell(r.Name))
	}
	if strings.HasPrefix(v.version, "9") && r.option("options", "auto-promote") != "no" {
		v.warn("auto-promote",
			"%s: resource %s: DRBD 9 promotes a node automatically when its device is opened; set options { auto-promote no; }", r.position(), r.Name)
	}
	v.checkSplitBrainPolicies(r)
}

// checkHandlers warns about handlers that are missing or belong to another cluster manager.
func (v *verifier) checkHandlers(r *ConfResource) {
	if manager := r.foreignManager(); manager != "" && !v.isSupplied() {
		v.fault("handler", `%s: fence-peer %q asks %s, which does not run here: write fence-peer "/usr/bin/haven drbd fence-peer"`,
			r.position(), r.fencePeerHandler(), manager)
	}
	if after := r.option("handlers", "after-resync-target"); strings.Contains(after, "crm-unfence-peer") {
		v.warn("unfence",
			`%s: after-resync-target %q is Pacemaker's: write after-resync-target "/usr/bin/haven drbd unfence-peer"`, r.position(), after)
	}
	isReplaced := v.isSupplied() && !r.hasHavensFencing() && !r.hasOwnHandler()
	if p, found := v.kernel.resourceObstacle(r); found && !isReplaced {
		v.found = append(v.found, p)
	}
}

// fencingSection names the section for the fencing policy.
func (v *verifier) fencingSection() string {
	if strings.HasPrefix(v.version, "9") {
		return "net { }"
	}
	return "disk { } (DRBD 9: net { })"
}

// checkSplitBrainPolicies warns about policies that resolve a split brain by discarding data.
func (v *verifier) checkSplitBrainPolicies(r *ConfResource) {
	for _, p := range []struct {
		key     string
		discard []string
	}{
		{"after-sb-0pri", []string{"discard-younger-primary", "discard-older-primary", "discard-least-changes", "discard-node-"}},
		{"after-sb-1pri", []string{"discard-secondary", "violently-as0p", "call-pri-lost-after-sb"}},
		{"after-sb-2pri", []string{"violently-as0p", "call-pri-lost-after-sb"}},
		{"rr-conflict", []string{"violently", "auto-discard"}},
	} {
		value := r.option("net", p.key)
		for _, d := range p.discard {
			if value == d || strings.HasSuffix(d, "-") && strings.HasPrefix(value, d) {
				good := "disconnect"
				if p.key == "after-sb-0pri" {
					good = "discard-zero-changes"
				}
				v.warn(p.key,
					"%s: %s %s discards one node's writes without confirmation: set %s %s; haven status then shows the split brain and how to resolve it",
					r.position(), p.key, value, p.key, good)
			}
		}
	}
}
