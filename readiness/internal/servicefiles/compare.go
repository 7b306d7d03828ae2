package servicefiles

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/rogpeppe/go-internal/diff"

	"haven/config"
	"haven/internal/phrase"
	"haven/internal/process"
)

// maxCopied limits the contents of one copy, on each side. The contents and their diff travel in one message each.
const maxCopied = 4 << 20

// configurationDir is where a copy may write to paths that are not listed. Tests replace it.
var configurationDir = "/etc"

// Difference is a path that is not the same on this node and on another.
type Difference struct {
	Path        string
	Here, There Entry
	// ByHand is true if a copy cannot end the difference; see [Difference.Step].
	ByHand bool
}

// Compare returns the differences, each directory before its contents.
func (s Set) Compare(here, there Manifest) (found []Difference) {
	all := Manifest{}
	maps.Copy(all, here)
	maps.Copy(all, there)
	isDoubtful := func(name string) bool { return here[name].Kind == Unknown || there[name].Kind == Unknown }
	equivalent := equivalentLinks(here, there)
	byHand := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := Difference{Path: name, Here: here[name], There: there[name]}
		if len(d.Aspects()) == 0 || equivalent[name] || s.mayBeData(d) || s.isDisabled(d) || slices.ContainsFunc(lineage(name), isDoubtful) {
			continue
		}
		d.ByHand = !s.canCopy(d) || byHand[path.Dir(name)]
		byHand[name] = d.ByHand && !d.isClosed()
		found = append(found, d)
	}
	return found
}

// mayBeData reports whether only this node has a path among programs and documents. Clients may have uploaded the file
// while the group ran on this node, and a copy would remove the file.
func (s Set) mayBeData(d Difference) bool {
	where := placeOf(d.Path)
	isConfiguration := where != placeSite && where != placeState || matches(includedDirs, path.Dir(d.Path))
	return d.There.Kind == Missing && !isConfiguration && !s.isListed(d.Path)
}

// isDisabled reports whether only this node has a file in a directory such as sites-available. If the file is enabled, the
// link that enables it is a difference.
func (s Set) isDisabled(d Difference) bool {
	return d.There.Kind == Missing && strings.HasSuffix(path.Dir(d.Path), "-available") && !s.isListed(d.Path)
}

// isClosed reports whether only root may enter a required directory on this node, while others may on the other node.
func (d Difference) isClosed() bool {
	isRootsAlone := func(e Entry) bool {
		return e.User == "root" && (e.Group == "root" || e.Mode&0o010 == 0) && e.Mode&0o001 == 0 && !e.HasACL
	}
	return d.There.Rule == MustExist && d.Here.Kind == Directory && d.There.Kind == Directory && isRootsAlone(d.Here) && !isRootsAlone(d.There)
}

// canCopy reports whether a copy may give this node the other node's version of a path. Outside /etc, Haven knows only
// some of an application's files, unless they are listed. To copy only those could break a node that works.
func (s Set) canCopy(d Difference) bool {
	switch {
	case !config.IsWithin(d.Path, configurationDir) && !s.isListed(d.Path):
		return false
	case d.There.Neutral == nodeCredential:
		return d.hasSameContent()
	}
	return d.There.Rule == MustBeEqual || d.isConfigurationDir() && !d.isClosed()
}

// isConfigurationDir reports whether the path is a directory in /etc on the other node. A copy creates such a directory
// for the files in it.
func (d Difference) isConfigurationDir() bool {
	return d.There.Kind == Directory && placeOf(d.Path) == placeConfiguration
}

// equivalentLinks returns the paths that are a link on one node, and a copy of its destination on the other, as scp makes
// of a certificate. It also returns those destinations, and the directories above them, where the other node has none.
func equivalentLinks(here, there Manifest) map[string]bool {
	equivalent := map[string]bool{}
	for _, sides := range [][2]Manifest{{here, there}, {there, here}} {
		linked, copied := sides[0], sides[1]
		for name, link := range linked {
			if link.Kind != Link || link.Neutral == "" || copied[name].Kind != File {
				continue
			}
			destination := destinationOf(name, link)
			if linked[destination].Content != copied[name].Content {
				continue
			}
			equivalent[name] = true
			for _, above := range lineage(destination) {
				equivalent[above] = copied[above].Kind == Missing
			}
		}
	}
	return equivalent
}

// destinationOf returns the absolute path that a link points to.
func destinationOf(name string, link Entry) string {
	if path.IsAbs(link.Content) {
		return link.Content
	}
	return path.Join(path.Dir(name), link.Content)
}

// hasSameContent reports whether the contents are equal, or differ only as they should between nodes.
func (d Difference) hasSameContent() bool {
	return d.Here.Content == d.There.Content || d.Here.Neutral != "" && d.Here.Neutral == d.There.Neutral
}

// Step tells an operator how to end a difference that has ByHand.
func (d Difference) Step(thisNode, otherNode string) string {
	switch {
	case d.There.Record != Record{}:
		return d.There.Record.step(thisNode, otherNode)
	case d.isClosed():
		return fmt.Sprintf("only root may enter the directory on %[1]s; run on that node: chown %[2]s:%[3]s %[4]s && chmod %[5]o %[4]s",
			thisNode, phrase.Shell(d.There.User), phrase.Shell(d.There.Group), phrase.Shell(d.Path), d.There.Mode.Perm())
	case d.There.Rule == MustBeCurrent:
		return rebuildStep(d.Path, thisNode)
	case d.There.Neutral == nodeCredential:
		return fmt.Sprintf("give %[1]s its own %[2]s, or copy it by hand: the one on %[3]s was issued for %[3]s", thisNode, d.Path, otherNode)
	case placeOf(d.Path) == placePackages:
		return fmt.Sprintf("on %s, install or reinstall the package that has %s", thisNode, d.Path)
	case d.Here.Kind != Missing:
		return fmt.Sprintf("compare %s on %s with the one on %s, and deploy the same version on both", d.Path, thisNode, otherNode)
	}
	return fmt.Sprintf("create %s on %s, or copy it from %s with rsync -a", d.Path, thisNode, otherNode)
}

// Aspects returns what differs: the type, the age of a derived file, or any of content, owner and mode.
func (d Difference) Aspects() (aspects []string) {
	if cmp.Or(d.There.Rule, d.Here.Rule) != MustBeEqual && d.Here.Kind != Missing && !d.isClosed() {
		if d.Here.Outdated && d.There.Rule == MustBeCurrent && !d.There.Outdated {
			return []string{"age"}
		}
		return nil
	}
	if d.Here.Kind != d.There.Kind {
		return []string{"type"}
	}
	if !d.hasSameContent() {
		aspects = append(aspects, "content")
	}
	if d.Here.User != d.There.User || d.Here.Group != d.There.Group {
		aspects = append(aspects, "owner")
	}
	if d.Here.Mode != d.There.Mode {
		aspects = append(aspects, "mode")
	}
	return aspects
}

// String describes an entry without its digest.
func (e Entry) String() string {
	switch e.Kind {
	case Missing:
		return "missing"
	case Link:
		return "link to " + e.Content
	}
	return fmt.Sprintf("%s %s:%s %s", e.Kind, e.User, e.Group, e.Mode)
}

// Read returns the contents of those names that are files in m, this node's manifest. It fails if a file has changed
// since, or if the files are too large together.
func (s Set) Read(m Manifest, names []string) (Contents, error) {
	contents := map[string][]byte{}
	var public []string
	room := maxCopied
	for _, name := range names {
		if m[name].Kind != File || m[name].Rule != MustBeEqual {
			continue
		}
		dir, _, err := openDir(path.Dir(name), maxLinks)
		if err == nil {
			contents[name], err = readFile(dir, path.Base(name), room)
			dir.Close()
		}
		room -= len(contents[name])
		switch {
		case room < 0:
			return Contents{}, fmt.Errorf("with %s, the files that differ exceed %s: copy the large ones by hand, as with rsync -a",
				name, phrase.Size(maxCopied))
		case err == nil && s.digest(name, contents[name]) != m[name].Content:
			err = errChanged
		}
		if err != nil {
			return Contents{}, fmt.Errorf("cannot read %s: %w", name, err)
		}
		if isPublic(name) {
			public = append(public, name)
		}
	}
	return Contents{Files: contents, Public: public}, nil
}

// Plan is what a copy from another node would do on this node.
type Plan struct {
	Differences []Difference // what the copy changes
	Remaining   []Difference // what the operator has to do afterwards; each has ByHand
	// ToReview are the files that get a new line with a node's name, address or number, which may be the wrong node's.
	ToReview    []string
	here, there Contents // of the differing files, before and after
}

// Plan prepares a copy, and changes nothing. read has the other node Read some of its files. The error says why the
// copy is impossible.
func (s Set) Plan(here, there Manifest, read func(names []string) (Contents, error)) (*Plan, error) {
	p := &Plan{}
	p.Differences, p.Remaining = divide(s.Compare(here, there), there)
	roots := s.roots()
	var names []string
	for _, d := range p.Differences {
		isInSet := s.reaches(roots, there, d.Path) || d.isConfigurationDir() && slices.Contains(s.required(), d.Path)
		if !isInSet && d.There.Kind != Missing {
			return nil, fmt.Errorf("cannot copy %s: it is not among the group's files", d.Path)
		}
		if err := s.checkCopy(d, there, p.Differences); err != nil {
			return nil, fmt.Errorf("cannot copy %s: %w", d.Path, err)
		}
		names = append(names, d.Path)
	}
	var err error
	p.here, err = s.Read(here, names)
	if err != nil {
		return nil, err
	}
	p.there, err = read(names)
	if err != nil {
		return nil, err
	}
	for _, d := range p.Differences {
		if d.There.Kind != File {
			continue
		}
		content, wasRead := p.there.Files[d.Path]
		if !wasRead || s.digest(d.Path, content) != d.There.Content {
			return nil, fmt.Errorf("cannot copy %s: %w", d.Path, errChanged)
		}
		p.there.Files[d.Path] = s.merge(d, content, p.here.Files[d.Path])
		if !s.isListed(d.Path) && s.gainsNodeLine(p.here.Files[d.Path], p.there.Files[d.Path]) {
			p.ToReview = append(p.ToReview, d.Path)
		}
	}
	return p, nil
}

// divide returns the differences that a copy ends, and those that remain or arise. Of a missing directory, only the
// directory itself remains.
func divide(all []Difference, there Manifest) (copied, remaining []Difference) {
	for _, d := range all {
		isCovered := slices.ContainsFunc(remaining, func(r Difference) bool { return isWithinAny(d.Path, r.Path) && !r.isClosed() })
		if d.ByHand {
			if !isCovered {
				remaining = append(remaining, d)
			}
			continue
		}
		copied = append(copied, d)
		for _, name := range relativesOf(d.Path) {
			if there[name].Rule == MustBeCurrent {
				remaining = append(remaining, Difference{Path: name, There: there[name], ByHand: true})
			}
		}
	}
	return copied, remaining
}

// merge returns the other node's content of a file, with what is specific to this node from own.
func (s Set) merge(d Difference, content, own []byte) []byte {
	if d.Here.Kind == File && d.hasSameContent() {
		return own
	}
	if !s.isListed(d.Path) {
		content = s.withOwnNames(content, own)
	}
	return s.withLocalLines(d.Path, content, own)
}

// reaches reports whether a walk from a root of the set through the directories of m comes to a path. So another node
// cannot have anything written elsewhere, or through a link.
func (s Set) reaches(roots []string, m Manifest, name string) bool {
	if slices.Contains(roots, name) {
		return true
	}
	dir := path.Dir(name)
	return path.Clean(name) == name && dir != name && m[dir].Kind == Directory && !s.excludes(name) && s.reaches(roots, m, dir)
}

// checkCopy returns why a difference must not be copied to this node. all has the whole copy.
func (s Set) checkCopy(d Difference, there Manifest, all []Difference) error {
	if d.There.Kind == Missing {
		return nil
	}
	if d.Here.Kind != Missing && (d.Here.Kind == Directory) != (d.There.Kind == Directory) {
		return fmt.Errorf("it is a %s on this node, and a %s on the source node: move one of them away", d.Here.Kind, d.There.Kind)
	}
	if _, err := os.Stat(path.Dir(d.Path)); err != nil && there[path.Dir(d.Path)].Kind != Directory {
		return errors.New("its directory is missing on this node: create the directory, or list it in the group's files")
	}
	if d.There.Kind == Link {
		return s.checkLink(d, all)
	}
	_, _, err := d.There.ids()
	return err
}

// checkLink refuses a link that would lead nowhere on this node after the copy. A group's storage is absent on a standby.
func (s Set) checkLink(link Difference, all []Difference) error {
	destination := destinationOf(link.Path, link.There)
	if s.isOnStorage(destination) {
		return nil
	}
	var exists bool
	if i := slices.IndexFunc(all, func(d Difference) bool { return d.Path == destination }); i >= 0 {
		exists = all[i].There.Kind != Missing
	} else {
		_, err := os.Stat(destination)
		exists = err == nil
	}
	if !exists {
		return fmt.Errorf("it links to %s, which would be missing on this node: install that file, add it to the group's files, "+
			"or remove the link", destination)
	}
	return nil
}

// action says what a copy does to the path on this node.
func (d Difference) action(node string) string {
	switch {
	case d.There.Kind == Missing:
		return fmt.Sprintf("remove %s on %s", d.Path, node)
	case d.Here.Kind == Missing:
		return fmt.Sprintf("create %s on %s: %s", d.Path, node, d.There)
	case d.Here.String() == d.There.String():
		return fmt.Sprintf("change %s on %s", d.Path, node)
	}
	return fmt.Sprintf("change %s on %s: %s → %s", d.Path, node, d.Here, d.There)
}

// Diff shows the plan to an operator: a line for each path, and the changes to its text if that is public on both nodes.
// The output often ends up in a log or a mail.
func (p *Plan) Diff(thisNode, otherNode string) string {
	var b strings.Builder
	for _, d := range p.Differences {
		b.WriteString(process.Printable(d.action(thisNode)) + "\n")
		before, after := p.here.Files[d.Path], p.there.Files[d.Path]
		switch {
		case bytes.Equal(before, after):
		case !p.isPublic(d):
			b.WriteString("the content is not shown: the file is not known to be readable by everybody on both nodes\n")
		case !isShown(before), !isShown(after):
			b.WriteString("the content is not shown: it is binary, or has a private key\n")
		default:
			name := process.Printable(d.Path)
			b.Write(diff.Diff(thisNode+":"+name, before, otherNode+":"+name, after))
		}
	}
	return strings.Map(func(r rune) rune { // a file must not control the terminal, and hide a part of the diff
		if unicode.IsGraphic(r) || r == '\n' || r == '\t' {
			return r
		}
		return unicode.ReplacementChar
	}, b.String())
}

// isPublic reports whether everybody may read the old and the new content of a path, also where the copy puts the latter.
func (p *Plan) isPublic(d Difference) bool {
	return (d.Here.Kind != File || slices.Contains(p.here.Public, d.Path)) &&
		(d.There.Kind != File || slices.Contains(p.there.Public, d.Path) && isPublic(d.Path))
}

func isShown(content []byte) bool {
	return !bytes.Contains(content, []byte{0}) && !bytes.Contains(content, []byte("PRIVATE KEY"))
}
