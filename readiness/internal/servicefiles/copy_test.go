package servicefiles

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/test/support/machine"
)

// pair plays two nodes in one directory: the other node's files are scanned and read, and then removed.
type pair struct {
	*testing.T
	dir      string
	set      Set
	there    Manifest
	contents Contents
}

func newPair(t *testing.T) *pair {
	t.Chdir(t.TempDir())
	dir, err := os.Getwd()
	must(t, err)
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // a diff quotes only what everybody may read
	return &pair{T: t, dir: dir, set: Set{Listed: []string{dir + "/etc"}, Local: []string{"*.own"}}}
}

// create makes "PATH=TEXT", "PATH->DESTINATION" and the pipe "PATH|".
func (p *pair) create(specs ...string) {
	for _, spec := range specs {
		if name, destination, ok := strings.Cut(spec, "->"); ok {
			must(p.T, os.Symlink(destination, name))
		} else if name, text, ok := strings.Cut(spec, "="); ok {
			write(p.T, name, text)
		} else {
			must(p.T, unix.Mkfifo(strings.TrimSuffix(spec, "|"), 0o600))
		}
	}
}

func (p *pair) scan() Manifest {
	m, err := p.set.Scan()
	must(p.T, err)
	return m
}

// handOver makes the present files those of the other node.
func (p *pair) handOver() {
	p.there = p.scan()
	var err error
	p.contents, err = p.set.Read(p.there, slices.Collect(maps.Keys(p.there)))
	must(p.T, err)
	must(p.T, os.RemoveAll("etc"))
}

func (p *pair) plan() (*Plan, error) {
	return p.set.Plan(p.scan(), p.there, func([]string) (Contents, error) {
		return Contents{Files: maps.Clone(p.contents.Files), Public: p.contents.Public}, nil
	})
}

func (p *pair) differences() string {
	var all []string
	for _, d := range p.set.Compare(p.scan(), p.there) {
		all = append(all, fmt.Sprint(strings.TrimPrefix(d.Path, p.dir+"/"), d.Aspects()))
	}
	return strings.Join(all, " ")
}

// everything describes all files, also those that are not compared.
func (p *pair) everything() string {
	defer func(old []string) { leftovers = old }(leftovers)
	leftovers = nil
	m, err := Set{Listed: []string{p.dir}}.Scan()
	must(p.T, err)
	var all []string
	for name, e := range m {
		all = append(all, fmt.Sprintln(name, e, e.Content))
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

func TestWhatIsNoDifference(t *testing.T) {
	p := newPair(t)
	p.set.Storage = []string{p.dir + "/etc/data", p.dir + "/mnt"}
	p.set.Defaults = []string{p.dir + "/moved/x", p.dir + "/dir.own/x", p.dir + "/absent/x"}
	p.create("etc/a=1", "etc/a~=1", "etc/a.dpkg-old=1", "etc/a.own=1", "etc/data/db=1", "etc/pipe|", "etc/\xff=1",
		"mnt/conf/x=1", "moved->mnt/conf", "etc/l->../mnt/conf", "dir.own/x=1")
	p.handOver()
	must(t, os.RemoveAll("mnt/conf"))
	p.create("etc/a=1", "etc/a.own=2", "etc/.a.swp=2", "etc/pipe/x=2", "etc/l->../mnt/conf", "dir.own/x=2")
	if got := p.differences(); got != "" {
		t.Error(got)
	}
}

// differingPair has a difference of each kind.
func differingPair(t *testing.T) *pair {
	p := newPair(t)
	p.create("etc/a=new\n", "etc/key=PRIVATE KEY 2", "etc/link->a", "etc/mode=", "etc/new/b=\x1b[2J\n", "etc/same=", "etc/z->a")
	must(t, os.Chmod("etc/mode", 0o600))
	must(t, os.Chmod("etc", 0o751))
	p.handOver()
	p.create("etc/a=old\n", "etc/key=PRIVATE KEY 1", "etc/link->same", "etc/mode=", "etc/old/c=3", "etc/same=", "etc/x.own=", "etc/z=")
	return p
}

func TestCopy(t *testing.T) {
	p := differingPair(t)
	const want = "etc[mode] etc/a[content] etc/key[content] etc/link[content] etc/mode[mode] etc/new[type] etc/new/b[type] " +
		"etc/old[type] etc/old/c[type] etc/z[type]"
	if got := p.differences(); got != want {
		t.Errorf("got %s", got)
	}
	plan, err := p.plan()
	must(t, err)
	if diff := plan.Diff("n2", "n1"); !strings.Contains(diff, "-old\n+new\n") || strings.Contains(diff, "KEY") || strings.Contains(diff, "\x1b") {
		t.Errorf("the diff is %q", diff)
	}
	for _, line := range []string{"remove %s/etc/old on n2\n", "create %s/etc/new on n2: ", "change %s/etc/a on n2\n", "change %s/etc/mode on n2: "} {
		if diff := plan.Diff("n2", "n1"); !strings.Contains(diff, fmt.Sprintf(line, p.dir)) {
			t.Errorf("the diff lacks %q:\n%s", line, diff)
		}
	}
	backup, err := plan.Backup()
	must(t, err)
	must(t, plan.Apply())
	if got, all := p.differences(), p.everything(); got != "" || strings.Contains(all, ".haven-") || !strings.Contains(all, "x.own") {
		t.Errorf("after the copy %q differ, and there are:\n%s", got, all)
	}

	kept := ""
	archive := tar.NewReader(bytes.NewReader(backup))
	for h, err := archive.Next(); err == nil; h, err = archive.Next() {
		text, _ := io.ReadAll(archive)
		kept += fmt.Sprintf("%s=%s%s ", strings.TrimPrefix("/"+h.Name, p.dir+"/"), h.Linkname, text)
	}
	if kept != "etc= etc/a=old\n etc/key=PRIVATE KEY 1 etc/link=same etc/mode= etc/old= etc/old/c=3 etc/z= " {
		t.Errorf("the backup has %q", kept)
	}
}

func TestFailedCopyChangesNothing(t *testing.T) {
	for name, spoil := range map[string]func(*pair, *Plan){
		"staging":  func(_ *pair, plan *Plan) { plan.Differences[6].There.User = "no such user" },
		"renaming": func(p *pair, plan *Plan) { p.create("etc/zz/in-the-way=") },
	} {
		t.Run(name, func(t *testing.T) {
			p := differingPair(t)
			p.there[p.dir+"/etc/zz"] = p.there[p.dir+"/etc/z"]
			plan, err := p.plan()
			must(t, err)
			spoil(p, plan)
			before := p.everything()
			if err := plan.Apply(); err == nil || p.everything() != before {
				t.Errorf("error %v; before:\n%s\nafter:\n%s", err, before, p.everything())
			}
		})
	}
}

func TestRefusedCopies(t *testing.T) {
	forge := func(name string) func(*pair) {
		return func(p *pair) {
			p.there[p.dir+name] = p.there[p.dir+"/etc/a"]
			p.contents.Files[p.dir+name] = p.contents.Files[p.dir+"/etc/a"]
		}
	}
	for _, test := range []struct {
		spoil func(*pair)
		want  string
	}{
		{forge("/etc/../outside/x"), "not among"},
		{forge("/etc/link/x"), "not among"},
		{forge("/etc/x.own"), "not among"},
		{func(p *pair) { p.there[p.dir+"/etc/link"] = p.there[p.dir+"/etc"] }, "move one of them away"},
		{func(p *pair) { p.contents.Files[p.dir+"/etc/a"] = []byte("later") }, "just been changed"},
		{func(p *pair) { p.there[p.dir+"/etc/a"] = Entry{Kind: File, User: "no such user"} }, "does not exist on this node"},
		{func(p *pair) { p.there[p.dir+"/etc/a"] = Entry{Kind: File, User: "0", Group: "root"} }, "is root on this one"},
		{func(p *pair) { p.there[p.dir+"/etc/a"] = Entry{Kind: File, User: "root", Group: "0"} }, "is root on this one"},
		{func(p *pair) { p.there[p.dir+"/etc/cert"] = Entry{Kind: Link, Content: "../archive/2"} }, "missing on this node"},
		{func(p *pair) { p.create("etc/a=" + strings.Repeat("x", maxCopied+1)) }, "by hand"},
	} {
		p := newPair(t)
		p.create("etc/a=1", "outside/y=", "etc/link->../outside")
		p.handOver()
		p.create("etc/a=2", "etc/link->../outside")
		test.spoil(p)
		if _, err := p.plan(); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}

func TestEmptyFileThatIsRemovedMeanwhile(t *testing.T) {
	p := newPair(t)
	p.create("etc/empty=")
	p.handOver()
	p.contents = Contents{}
	if _, err := p.plan(); !errors.Is(err, errChanged) {
		t.Errorf("got %v", err)
	}
}

// setACL lets this user read by an entry of its own, and the group nothing. kind is "access" or "default"; see acl(5).
func (p *pair) setACL(name, kind string) {
	const version, owner, user, group, mask, others = 2, 0x01, 0x02, 0x04, 0x10, 0x20
	entries := []struct {
		Tag, Permissions uint16
		ID               uint32
	}{{owner, 6, 0}, {user, 4, uint32(os.Geteuid())}, {group, 0, 0}, {mask, 4, 0}, {others, 0, 0}}
	acl, err := binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, entries)
	must(p.T, err)
	must(p.T, unix.Setxattr(name, "system.posix_acl_"+kind, acl, 0))
}

func TestDiffQuotesOnlyWhatEverybodyMayRead(t *testing.T) {
	chmod := func(name string, mode os.FileMode) func(*pair) {
		return func(p *pair) { must(p.T, os.Chmod(name, mode)) }
	}
	acl := func(name string, mode os.FileMode) func(*pair) {
		return func(p *pair) {
			p.setACL(name, "access")
			must(p.T, os.Chmod(name, mode))
		}
	}
	// Each of these hides etc/dir/file from somebody.
	for name, hide := range map[string]func(*pair){
		"the mode":                 chmod("etc/dir/file", 0o640),
		"a mode against one group": chmod("etc/dir/file", 0o604),
		"the directory":            chmod("etc/dir", 0o750),
		"a directory further up":   chmod("etc", 0o700),
		"an ACL":                   acl("etc/dir/file", 0o644),
		"the directory's ACL":      acl("etc/dir", 0o755),
		"the destination of a link": func(p *pair) {
			must(p.T, os.Mkdir("etc/closed", 0o700))
			must(p.T, os.Rename("etc/dir", "etc/closed/dir"))
			p.create("etc/dir->closed/dir")
		},
	} {
		for _, where := range []string{"there", "here", "there, and missing here", "here, and missing there", "nowhere"} {
			t.Run(name+" "+where, func(t *testing.T) {
				p := newPair(t)
				p.set.Listed = []string{p.dir + "/etc/dir/file"}
				for _, side := range []string{"there", "here"} {
					p.create("etc/dir/file=SECRET " + side + "\n")
					if strings.HasPrefix(where, side) {
						hide(p)
					}
					if strings.HasSuffix(where, "missing "+side) {
						must(t, os.Remove("etc/dir/file"))
					}
					if side == "there" {
						p.handOver()
					}
				}
				plan, err := p.plan()
				must(t, err)
				diff := plan.Diff("n2", "n1")
				if isQuoted := strings.Contains(diff, "SECRET"); isQuoted != (where == "nowhere") || !strings.Contains(diff, "/etc/dir/file") {
					t.Errorf("the diff is:\n%s", diff)
				}
			})
		}
	}
}

// Version 0.6.0 does not say which of its files are public.
func TestDiffQuotesNoFileOfUnknownAccess(t *testing.T) {
	p := newPair(t)
	p.create("etc/file=SECRET\n")
	p.handOver()
	p.contents.Public = nil
	plan, err := p.plan()
	must(t, err)
	if diff := plan.Diff("n2", "n1"); strings.Contains(diff, "SECRET") || !strings.Contains(diff, "not shown") {
		t.Errorf("the diff is:\n%s", diff)
	}
}

func TestCopyLetsNobodyElseRead(t *testing.T) {
	for name, test := range map[string]struct{ there, here, directory, refused bool }{
		"the group would get the mask":    {there: true, refused: true},
		"both have an ACL":                {there: true, here: true},
		"only this node has one":          {here: true},
		"the directory has a new default": {directory: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			p.create("etc/key=new")
			if test.there {
				p.setACL("etc/key", "access")
			}
			p.handOver()
			p.create("etc/key=old")
			if test.here {
				p.setACL("etc/key", "access")
			}
			if test.directory {
				p.setACL("etc", "default")
			}
			plan, err := p.plan()
			must(t, err)
			err = plan.Apply()
			hasACL := p.scan()[p.dir+"/etc/key"].HasACL
			if (err != nil) != test.refused || hasACL != test.here {
				t.Errorf("error %v, and it has an ACL: %v", err, hasACL)
			}
		})
	}
}

func TestLinkOfAnotherUserIsNotFollowed(t *testing.T) {
	p := newPair(t)
	p.set.Listed = []string{p.dir + "/home/x"}
	p.create("secret/x=", "home->secret")
	if got := p.scan()[p.dir+"/home/x"].Kind; got != File {
		t.Errorf("behind an own link: %q", got)
	}
	machine.Require(t, machine.Chown)
	must(t, os.Lchown("home", 12345, 12345))
	if got := p.scan()[p.dir+"/home/x"].Kind; got != Unknown {
		t.Errorf("behind a foreign link: %q", got)
	}
}

func TestHostNamesOfPostfixStay(t *testing.T) {
	p := newPair(t)
	name := p.dir + "/etc/main.cf"
	p.create("etc/main.cf=a = 1\nmyhostname = n1\nmydestination = n1,\n  localhost\n")
	p.handOver()
	p.create("etc/main.cf=a = 1\nmydestination = n2\n")
	if got := p.differences(); got != "" {
		t.Error(got)
	}
	p.create("etc/main.cf=a = 2\nmyhostname = n2\nmydestination = n2\n")
	plan, err := p.plan()
	must(t, err)
	must(t, plan.Apply())
	if got, _ := os.ReadFile(name); string(got) != "a = 1\nmyhostname = n2\nmydestination = n2\n" {
		t.Errorf("got %q", got)
	}
}

func TestHavensOwnAccessRulesAreNoDifference(t *testing.T) {
	p := newPair(t)
	const rule = "hostssl replication,postgres haven 10.0.0.13/32 scram-sha-256\nhost replication,all haven all reject # why\n"
	p.create("etc/pg_hba.conf=local all all peer\n" + rule)
	p.handOver()
	p.create("etc/pg_hba.conf=local all all peer\n")
	if got := p.differences(); got != "" {
		t.Error(got)
	}
}

// A copy must end the difference, whatever both files have.
func FuzzLocalLines(f *testing.F) {
	f.Add([]byte("a = 1\nmyhostname = n1\n b\nc"), []byte("mydestination = n2\nmyhostname=n2\n"))
	f.Add([]byte("a = 1\n"), []byte("myhostname=n2\n"))
	f.Fuzz(func(t *testing.T, there, here []byte) {
		const name = "/etc/postfix/main.cf"
		if regexp.MustCompile(`^[ \t]`).Match(there) { // Postfix rejects that
			return
		}
		if copied := (Set{}).withLocalLines(name, there, here); (Set{}).digest(name, copied) != (Set{}).digest(name, there) {
			t.Errorf("the copy is %q", copied)
		}
	})
}

func TestLinkNeedsItsTargetAfterTheCopy(t *testing.T) {
	for name, c := range map[string]struct {
		there, here []string
		isRefused   bool
	}{
		"the copy brings the target":  {[]string{"etc/b=", "etc/link->b"}, []string{"etc/a="}, false},
		"the copy removes the target": {[]string{"etc/a=", "etc/link->b"}, []string{"etc/b="}, true},
		"the target is not compared":  {[]string{"etc/b.own=", "etc/link->b.own"}, []string{"etc/a="}, true},
		"this node has its own":       {[]string{"etc/b.own=", "etc/link->b.own"}, []string{"etc/b.own="}, false},
	} {
		p := newPair(t)
		p.create(c.there...)
		p.handOver()
		p.create(c.here...)
		if _, err := p.plan(); (err != nil) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTooManyFiles(t *testing.T) {
	p := newPair(t)
	p.create("etc/a=")
	for i := range maxEntries {
		must(t, os.Link("etc/a", fmt.Sprint("etc/", i)))
	}
	if _, err := p.set.Scan(); err == nil {
		t.Error("no error")
	}
}

func TestEntriesOfTheKey(t *testing.T) {
	for _, entry := range []string{"/etc/shop", "!*.db", "!/etc/shop/*.local", "!defaults"} {
		if fault := config.CheckFilesEntry(entry); fault != "" {
			t.Errorf("%q %s", entry, fault)
		}
	}
	for _, entry := range []string{"", "!", "shop", "/", "/etc", "/etc/haven/key", "/srv/../etc", "/srv/", "/srv/*", "![", "!a/b"} {
		if config.CheckFilesEntry(entry) == "" {
			t.Errorf("%q is accepted", entry)
		}
	}
}
