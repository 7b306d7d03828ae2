package servicefiles

import (
	"bytes"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	// maxSelected limits the files and directories that are compared without being listed.
	maxSelected = 3000
	// A directory that exceeds one of these limits has data rather than configuration. Only what was read in such a
	// directory is compared.
	maxTreeEntries = 1000
	maxTreeBytes   = 256 << 20
	// maxOwnConfiguration is the number of entries of /etc beyond which a service is not reading its own configuration.
	maxOwnConfiguration = 30
)

// Selection has the paths that a group's services use. The node that serves as the reference for a comparison makes the
// selection, and both nodes scan the selected paths. The lists of paths are sorted.
type Selection struct {
	Compared []string `json:"compared,omitempty"` // files, links, and directories with all below them
	Required []string `json:"required,omitempty"` // what only has to exist, such as a program or a node's own key
	Skipped  []string `json:"skipped,omitempty"`  // what the services write below Compared, and mount points below Compared
	Records  []Record `json:"records,omitempty"`  // what the services need from the machine's own tables
	// NodeWords are the names and addresses of the group's nodes. Files may differ in these words.
	NodeWords []string `json:"node_words,omitempty"`
}

// use says how it is known that a service uses a path.
type use int

const (
	useOpened     use = iota // the service has opened the path
	useConfigured            // a configuration file has the path
	useCommand               // a unit, a command line or a parameter has the path
	useScript                // a script has the path, and may well test for it or create it
)

type usedPath struct {
	name string
	use  use
}

// selector makes a Selection.
type selector struct {
	set       Set
	root      string // of the file system; tests have their own
	rehearsal Rehearsal
	offLimits []string        // mount points
	written   map[string]bool // by the services, on either node
	dataDirs  map[string]bool // the directories of the written files

	queue              []usedPath
	seen               map[usedPath]bool
	compared, required map[string]bool
	skipped            map[string]bool
	room               int // for further entries

	hosts          map[string]bool   // see otherHosts
	users          map[string]string // the users that the units run as, by unit
	grantingGroups map[string]bool   // the IDs of the groups that may do more with a used file than everybody may
	records        []Record
}

// Select returns what the group's services use on this node, by the rehearsals on this node and on another, and by
// the paths in the services' units and configuration. It selects only what exists on this node. It reads files, and may
// hang on a local disk, but it touches neither a group's storage nor a network file system.
func (s Set) Select(here, there Usage) Selection { return s.selectIn("/", here, there) }

func (s Set) selectIn(root string, here, there Usage) Selection {
	if len(s.Services) == 0 {
		return Selection{}
	}
	words := slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.NodeWords, here.Addresses, there.Addresses))))
	x := selector{
		set: s.With(Selection{NodeWords: words}, ""), root: root, rehearsal: there.Rehearsal, room: maxSelected,
		offLimits: slices.Concat(s.Storage, unequalMounts(here, there)),
		written:   map[string]bool{}, dataDirs: map[string]bool{}, seen: map[usedPath]bool{},
		compared: map[string]bool{}, required: map[string]bool{}, skipped: map[string]bool{},
		users: map[string]string{}, grantingGroups: map[string]bool{},
	}
	x.hosts = x.otherHosts()
	for _, name := range slices.Concat(here.Written, there.Written) {
		x.written[name] = true
		x.dataDirs[path.Dir(name)] = true
	}

	// Configuration comes first, so that it has room however much else was read.
	opened := slices.Concat(unlessBackup(here.Read), unlessBackup(there.Read))
	configuration := slices.DeleteFunc(slices.Clone(opened), func(name string) bool { return placeOf(name) != placeConfiguration })
	for _, service := range s.Services {
		x.addService(service)
		if there.Rehearsal != RehearsalPassed { // perhaps nobody has seen the service start
			x.add(useScript, service.conventionalFiles()...)
		}
	}
	x.add(useOpened, configuration...)
	x.drain()
	x.add(useOpened, opened...)
	x.drain()
	for _, service := range s.Services {
		x.addAccount(service)
	}

	compared := slices.DeleteFunc(slices.Sorted(maps.Keys(x.compared)), func(name string) bool { return x.isCompared(path.Dir(name)) && !isSpare(name) })
	return Selection{
		Compared: compared, Required: slices.Sorted(maps.Keys(x.required)), Skipped: slices.Sorted(maps.Keys(x.skipped)),
		Records: x.records, NodeWords: words,
	}
}

// unlessBackup returns the paths that services have read, or none if they have read all over /etc, as a backup does.
func unlessBackup(read []string) []string {
	entries := map[string]bool{}
	for _, name := range read {
		if placeOf(name) == placeConfiguration {
			entry, _, _ := strings.Cut(strings.TrimPrefix(name, "/etc/"), "/")
			entries[entry] = true
		}
	}
	if len(entries) > maxOwnConfiguration {
		return nil
	}
	return read
}

// addService adds the paths in a service's definition.
func (x *selector) addService(s Service) {
	x.add(useCommand, mentionsIn([]byte(s.Parameters))...)
	x.addHostsIn([]byte(s.Parameters))
	files := []string{s.unitFile(x.root)}
	for _, unit := range s.unitNames() {
		files = append(files, x.children(path.Join(localUnitDir, unit+".d"))...)
	}
	for _, name := range files {
		if resolved, _, info := x.resolve(name); info != nil {
			text := x.text(resolved, info)
			x.add(useCommand, mentionsInUnit(s.Unit, text)...)
			for _, setting := range unitInput.FindAll(text, -1) {
				x.addHostsIn(setting)
			}
			for _, match := range unitUser.FindAllSubmatch(text, -1) {
				x.users[s.Unit] = string(match[1])
			}
		}
	}
}

// add queues paths for drain.
func (x *selector) add(u use, names ...string) {
	for _, name := range names {
		if p := (usedPath{name, u}); !x.seen[p] {
			x.seen[p] = true
			x.queue = append(x.queue, p)
		}
	}
}

func (x *selector) drain() {
	for len(x.queue) > 0 && x.room > 0 {
		p := x.queue[0]
		x.queue = x.queue[1:]
		x.consider(p)
	}
}

// consider selects a path, or not, by the rules of its place.
func (x *selector) consider(p usedPath) {
	if x.isLeftOut(p.name) {
		return
	}
	name, links, info := x.resolve(p.name)
	if info == nil || x.isLeftOut(name) || !info.IsDir() && !info.Mode().IsRegular() {
		return
	}
	if group, others := info.Mode()>>3&0o7, info.Mode()&0o7; group&^others != 0 {
		x.grantingGroups[strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid))] = true
	}
	switch where := placeOf(name); {
	case matchesLineage(generated, name):
		x.requireGenerated(name, p.use)
	case where == placeConfiguration:
		x.considerConfiguration(name, info)
	case where == placePackages:
		x.considerPackaged(p, name, info)
	case where == placeState:
		x.considerState(name, info, p.use)
	default:
		x.considerSite(name, info, p.use)
	}
	if !x.isCompared(name) {
		return
	}
	for _, link := range links {
		if !x.isLeftOut(link) && placeOf(link) != placePackages {
			x.compared[link] = true
		}
	}
}

// isLeftOut reports whether a path belongs to the node, is written by a service, or was excluded by the administrator.
func (x *selector) isLeftOut(name string) bool {
	return placeOf(name) == placeNode || slices.ContainsFunc(lineage(name), func(name string) bool {
		isByproduct := x.set.isByproduct(name) && name != "/var/cache" // Debian's BIND has its zones in /var/cache
		return x.written[name] || isByproduct || matches(x.set.Local, name) || matches(leftovers, name)
	})
}

// requireGenerated selects what each installation makes for itself.
func (x *selector) requireGenerated(name string, u use) {
	if u != useScript && matches(generated, name) && placeOf(name) == placeConfiguration {
		x.require(name)
	}
}

// considerConfiguration selects a path in /etc. A file stands for its whole directory, since the service may open the
// others later, and by relative names.
func (x *selector) considerConfiguration(name string, info fs.FileInfo) {
	if info.IsDir() {
		if !isShared(name) {
			x.compareTree(name)
		}
		return
	}
	x.add(useOpened, path.Dir(name))
	x.add(useOpened, relativesOf(name)...)
	x.compareFile(name, info, useOpened)
}

// considerPackaged selects a path in /usr. The path is required under the name that the service uses, because the
// alternatives system may lead that name elsewhere on another node.
func (x *selector) considerPackaged(p usedPath, resolved string, info fs.FileInfo) {
	switch p.use {
	case useCommand:
		x.require(p.name)
		if text := x.text(resolved, info); isScript(text) {
			x.add(useScript, mentionsIn(text)...)
		}
	case useConfigured:
		x.require(p.name)
	case useOpened:
		// A rehearsal that passes has shown that the other node has all that the service needs.
		if x.rehearsal == RehearsalIncomplete && !info.IsDir() && !matchesLineage(incidental, resolved) && !x.isAlternative(resolved) {
			x.require(resolved)
		}
	}
}

// isAlternative reports whether a program is this node's choice among several, as gawk is for awk.
func (x *selector) isAlternative(name string) bool {
	if !strings.HasSuffix(path.Dir(name), "bin") {
		return false
	}
	return slices.ContainsFunc(x.children("/etc/alternatives"), func(link string) bool {
		destination, _ := os.Readlink(path.Join(x.root, link)) // empty if the entry is no link
		return destination == name
	})
}

// considerState selects a path in /var, if there is a sign that no service has created the file: the file is a
// certificate, or belongs to the administrator and is in a directory of a service, like a web application or a zone
// file.
func (x *selector) considerState(name string, info fs.FileInfo, u use) {
	if x.isInstalled(name, info, u) {
		x.compareFile(name, info, u)
		return
	}
	if isServices(info) {
		if info.IsDir() && u == useOpened {
			x.addDeployed(name)
		}
		if x.isPrepared(name, info, u) {
			x.require(name)
		}
		return
	}
	parent, err := os.Lstat(path.Join(x.root, path.Dir(name)))
	isDeployed := err == nil && isServices(parent) && u != useScript
	switch {
	case info.IsDir() && isDeployed:
		x.compareTree(name)
	case info.IsDir():
		if u == useConfigured && x.rehearsal == RehearsalPassed {
			x.require(name)
		}
	case isDeployed, u == useConfigured && matches(certificateNames, name):
		x.compareFile(name, info, u)
	}
}

// isInstalled reports whether a file in /var is a service's program, or has the password with which the service logs in
// elsewhere. The home directory of a service's user is usually in /var/lib.
func (x *selector) isInstalled(name string, info fs.FileInfo, u use) bool {
	if info.IsDir() || u == useScript || isWithinAny(name, "/var/cache") {
		return false
	}
	isProgram := matches(programNames, name)
	if u == useCommand && (isProgram || info.Mode()&0o111 != 0) {
		return true
	}
	return matches(loginNames, name) || isProgram && !isServices(info) && !x.dataDirs[path.Dir(name)]
}

// isPrepared reports whether an administrator has made a directory in /var for a service, as for uploads. The service names
// the directory, but has not created it in a rehearsal, and its user could not do so later.
func (x *selector) isPrepared(name string, info fs.FileInfo, u use) bool {
	if !info.IsDir() || u == useOpened || x.rehearsal != RehearsalPassed {
		return false
	}
	if parent, err := os.Lstat(path.Join(x.root, path.Dir(name))); err != nil || isServices(parent) {
		return false
	}
	owner, err := user.LookupId(strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)))
	return err == nil && slices.Contains(slices.Collect(maps.Values(x.users)), owner.Username)
}

// addDeployed adds what the administrator has put into a directory that a service has listed.
func (x *selector) addDeployed(dir string) {
	for _, name := range x.children(dir) {
		if _, _, info := x.resolve(name); info != nil && !isServices(info) {
			x.add(useOpened, name)
		}
	}
}

// considerSite selects a path in /opt, /srv and the like, where programs, documents and data lie side by side.
func (x *selector) considerSite(name string, info fs.FileInfo, u use) {
	if !info.IsDir() {
		if x.isInput(name, info, u) {
			x.compareFile(name, info, u)
		}
		return
	}
	// Only a rehearsal shows whether the service would create the directory.
	if u != useOpened && x.rehearsal != RehearsalNone {
		x.require(name)
	}
	hasInputs := u == useConfigured || strings.HasSuffix(name, ".d")
	if hasInputs && !isShared(name) && !x.hasData(name, info) {
		x.compareTree(name)
	}
}

// isInput reports whether a file in /opt, /srv and the like is a service's program, configuration or document, and not its data.
func (x *selector) isInput(name string, info fs.FileInfo, u use) bool {
	switch {
	case isServices(info) && x.dataDirs[path.Dir(name)]:
		return false
	case u == useConfigured:
		return true
	case slices.ContainsFunc(lineage(name), func(dir string) bool { return x.skipped[dir] }):
		return false
	case info.Mode()&0o111 != 0, matches(configurationNames, name), matches(certificateNames, name):
		return true
	}
	return u == useOpened && !isWithinAny(name, "/home")
}

// hasData reports whether services write to a directory outside /etc, or are meant to.
func (x *selector) hasData(dir string, info fs.FileInfo) bool {
	return placeOf(dir) != placeConfiguration && (x.dataDirs[dir] || isServices(info))
}

// The user and group IDs of people; see login.defs(5). All others but root's belong to services.
const (
	firstPerson = 1000
	lastPerson  = 60000
)

// isServices reports whether a file belongs to the user of a service, or may be written by such a user.
func isServices(info fs.FileInfo) bool {
	isServiceID := func(id uint32) bool { return id != 0 && (id < firstPerson || id > lastPerson) }
	st := info.Sys().(*syscall.Stat_t)
	isOwned := isServiceID(st.Uid) && int(st.Uid) != os.Geteuid()
	return isOwned || isServiceID(st.Gid) && info.Mode()&0o020 != 0 || info.Mode()&0o002 != 0
}

func (x *selector) require(name string) {
	if !x.required[name] {
		x.required[name] = true
		x.room--
	}
}

func (x *selector) isCompared(name string) bool {
	for _, above := range lineage(name) {
		if x.compared[above] || x.skipped[above] || isSpare(above) {
			return x.compared[above]
		}
	}
	return false
}

// compareFile selects a file, and adds the paths that the file mentions.
func (x *selector) compareFile(name string, info fs.FileInfo, u use) {
	if !x.isCompared(name) {
		x.compared[name] = true
		x.room--
	}
	isConfiguration := placeOf(name) == placeConfiguration || matches(configurationNames, name)
	if !isConfiguration && u != useCommand && info.Mode()&0o111 == 0 {
		return
	}
	text := x.text(name, info)
	if isConfiguration && !isScript(text) {
		x.add(useConfigured, mentionsIn(text)...)
		x.addHostsIn(text)
	} else {
		x.requireInterpreter(text)
		x.add(useScript, mentionsIn(text)...)
	}
}

// requireInterpreter selects the program that runs a script. A rehearsal does not run a hook or a CGI script.
func (x *selector) requireInterpreter(script []byte) {
	for _, name := range interpreterPaths(script) {
		if _, _, info := x.resolve(name); info != nil {
			if !x.isLeftOut(name) {
				x.require(name)
			}
			return
		}
	}
}

func isScript(text []byte) bool { return bytes.HasPrefix(text, []byte("#!")) }

// compareTree selects a directory with all below it, unless that is too much.
func (x *selector) compareTree(dir string) {
	if x.isCompared(dir) {
		return
	}
	var files, skipped []string
	var size int64
	entries := 0
	for pending := []string{dir}; len(pending) > 0; pending = pending[1:] {
		children := x.children(pending[0])
		entries += len(children)
		for _, name := range children {
			if x.written[name] || slices.Contains(x.offLimits, name) {
				skipped = append(skipped, name)
				continue
			}
			info, err := os.Lstat(path.Join(x.root, name))
			switch {
			case err != nil, x.set.excludes(name):
			case !info.IsDir():
				files = append(files, name)
				size += min(info.Size(), maxHashed)
			case x.hasData(name, info):
				skipped = append(skipped, name)
			default:
				pending = append(pending, name)
			}
		}
		if entries > min(maxTreeEntries, x.room) || size > maxTreeBytes {
			return
		}
	}

	x.compared[dir] = true
	x.room -= entries
	for name := range x.written { // also the paths that only the other node has
		if isWithinAny(name, dir) {
			x.skipped[name] = true
		}
	}
	for _, name := range skipped {
		x.skipped[name] = true
	}
	x.addIncluded(files)
}

// includedDirs matches the directories all of whose files are by custom part of a configuration.
var includedDirs = []string{"*.d", "*-enabled"}

// addIncluded adds those files of a directory of configuration that are probably in use, although nobody has seen them
// opened. The paths in samples and in disabled sites mean nothing.
func (x *selector) addIncluded(files []string) {
	for _, name := range files {
		dir := path.Dir(name)
		isMain := path.Dir(dir) == "/etc" && matches(configurationNames, name) && x.rehearsal != RehearsalPassed
		if isMain || matches(includedDirs, dir) {
			x.add(useOpened, name)
		}
	}
}

// resolve follows the symbolic links in a path. It returns the path without links, the links on the way, and the file.
// The file is nil if the path leads nowhere, or onto a file system that is off limits. The file is also nil if a user's
// link leads to another user's file: a service must not be able to have any file of the node compared and copied.
func (x *selector) resolve(name string) (resolved string, links []string, info fs.FileInfo) {
	var linkOwners []uint32
	resolved = "/"
	rest := strings.Split(name, "/")
	for len(rest) > 0 {
		next := path.Join(resolved, rest[0])
		rest = rest[1:]
		if slices.Contains(x.offLimits, next) || isWithinAny(next, "/proc", "/sys", "/dev", "/run") || len(links) > maxLinks {
			return "", nil, nil
		}
		var err error
		info, err = os.Lstat(path.Join(x.root, next))
		if err != nil {
			return "", nil, nil
		}
		if info.Mode().Type() != fs.ModeSymlink {
			resolved = next
			continue
		}
		destination, err := os.Readlink(path.Join(x.root, next))
		if err != nil {
			return "", nil, nil
		}
		if path.IsAbs(destination) {
			resolved = "/"
		}
		links = append(links, next)
		linkOwners = append(linkOwners, info.Sys().(*syscall.Stat_t).Uid)
		rest = append(strings.Split(destination, "/"), rest...)
	}
	owner := info.Sys().(*syscall.Stat_t).Uid
	if slices.ContainsFunc(linkOwners, func(id uint32) bool { return id != 0 && id != owner }) {
		return "", nil, nil
	}
	return resolved, links, info
}

// children returns the paths in a directory, sorted, and at most one more than maxTreeEntries.
func (x *selector) children(dir string) (paths []string) {
	for _, name := range readNames(path.Join(x.root, dir), maxTreeEntries+1) {
		paths = append(paths, path.Join(dir, name))
	}
	return paths
}

// text returns the content of a file that is small enough to be searched, or nil.
func (x *selector) text(name string, info fs.FileInfo) []byte {
	if !info.Mode().IsRegular() || info.Size() > maxSearched {
		return nil
	}
	dir, _, err := openDir(path.Join(x.root, path.Dir(name)), maxLinks)
	if err != nil {
		return nil
	}
	defer dir.Close()
	content, _ := readFile(dir, path.Base(name), maxSearched) // what cannot be read has no paths
	return content
}
