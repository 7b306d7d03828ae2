package servicefiles

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"haven/test/support/machine"
)

// selection makes the files of specs below a new root, and describes what is selected for the unit shop.service. A path
// that only has to exist ends with "?", and a skipped one begins with "!".
func selection(t *testing.T, specs []string, here, there Usage, adjust func()) string {
	p := newPair(t)
	for _, spec := range specs {
		name := spec[:strings.IndexAny(spec, "=>")]
		must(t, os.MkdirAll(path.Dir(name), 0o755))
		p.create(spec)
	}
	adjust()
	set := Set{Services: []Service{{Unit: "shop.service"}}, Storage: []string{"/srv/data"}, Local: []string{"*.own"}, NodeWords: []string{"n1", "n2"}}
	used := set.selectIn(p.dir, here, there)
	all := used.Compared
	for _, name := range used.Required {
		all = append(all, name+"?")
	}
	for _, name := range used.Skipped {
		all = append(all, "!"+name)
	}
	for _, r := range used.Records {
		all = append(all, r.String())
	}
	return strings.Join(all, " ")
}

func TestSelect(t *testing.T) {
	read := func(paths string) Usage { return Usage{Read: strings.Fields(paths)} }
	passed := Usage{Rehearsal: RehearsalPassed}
	modules := []string{"usr/lib/perl/DBI.pm=", "usr/lib/libc.so.6=", "usr/bin/gawk=", "etc/alternatives/awk->/usr/bin/gawk"}
	readsModules := read("/usr/lib/perl/DBI.pm /usr/lib/libc.so.6 /usr/bin/gawk")
	large := []string{"etc/a.conf=root /srv/www"}
	for i := range maxTreeEntries + 1 {
		large = append(large, fmt.Sprint("srv/www/", i, "="))
	}
	for _, test := range []struct {
		name        string
		files       []string
		here, there Usage
		want        string
	}{
		{"a file stands for its directory", []string{"etc/app/a=", "etc/app/b=", "etc/other/a="}, read("/etc/app/a"), passed, "/etc/app"},
		{
			"but not for a shared one", []string{"etc/ssl/a.pem=", "etc/ssl/b.pem=", "etc/a="},
			read("/etc/ssl/a.pem /etc/ssl /etc/a /etc"), passed, "/etc/a /etc/ssl/a.pem",
		},
		{"the standby's rehearsal counts", []string{"etc/a="}, Usage{}, read("/etc/a /etc/only-there"), "/etc/a"},
		{
			"the machine's files do not", []string{"etc/passwd=", "etc/haven/key=", "var/log/a=", "root/.ssh/id=", "etc/a.own=", "etc/ssl/n1.pem="},
			read("/etc/passwd /etc/haven/key /var/log/a /root/.ssh/id /etc/a.own /etc/ssl/n1.pem /etc/x/../passwd"), passed, "",
		},
		{
			"a generated key has to exist", []string{"etc/ssl/ssl-cert-snakeoil.key="},
			read("/etc/ssl/ssl-cert-snakeoil.key"), passed, "/etc/ssl/ssl-cert-snakeoil.key?",
		},
		{
			"what no client has asked for yet", []string{"etc/a=users /etc/users; # /etc/old\nroot \"/srv/www/\"", "etc/users=", "etc/old=", "srv/www/a="},
			read("/etc/a"), passed, "/etc/a /etc/users /srv/www /srv/www?",
		},
		{"the paths in a sample mean nothing", []string{"etc/app/a=", "etc/app/sample=/etc/b", "etc/b="}, read("/etc/app/a"), passed, "/etc/app"},
		{
			"a link and its destination", []string{"etc/a=/etc/letsencrypt/live/c", "etc/letsencrypt/archive/c2=", "etc/letsencrypt/live/c->../archive/c2"},
			read("/etc/a"), passed, "/etc/a /etc/letsencrypt/archive/c2 /etc/letsencrypt/live/c",
		},
		{
			"storage", []string{"etc/a=/srv/data/a /srv/link/a /srv/loop", "srv/data/a=", "srv/link->data", "srv/loop->loop"},
			read("/etc/a /srv/data/a"), passed, "/etc/a",
		},
		{"a mount of one node", []string{"mnt/x/a="}, Usage{Read: []string{"/mnt/x/a"}, LocalMounts: []string{"/mnt/x"}}, passed, ""},
		{
			"what the service writes", []string{"etc/app/a=/srv/www /opt/state", "etc/app/leases=", "srv/www/up/old=", "opt/state=", "opt/app/logs/a="},
			Usage{Read: []string{"/etc/app/a", "/opt/app/logs/a"}, Written: []string{"/srv/www/up/new", "/opt/state"}},
			Usage{Written: []string{"/etc/app/leases"}},
			"/etc/app /srv/www !/etc/app/leases !/srv/www/up !/srv/www/up/new",
		},
		{
			"state", []string{"etc/a=/var/lib/a/id /var/lib/acme/c.pem", "var/lib/a/id=", "var/lib/acme/c.pem="},
			read("/etc/a /var/lib/a/id"), passed, "/etc/a /var/lib/acme/c.pem",
		},
		{"the source of a table", []string{"etc/aliases=", "etc/aliases.db="}, read("/etc/aliases.db"), passed, "/etc/aliases /etc/aliases.db"},
		{"modules after a pass", modules, readsModules, passed, ""},
		{"modules after a partial rehearsal", modules, readsModules, Usage{Rehearsal: RehearsalIncomplete}, "/usr/lib/perl/DBI.pm?"},
		{
			"nobody has seen the start",
			[]string{
				"usr/lib/systemd/system/shop.service=ExecStart=-/usr/bin/shop \\\n -c /etc/a\nReadWritePaths=/etc/b",
				"usr/bin/shop=", "etc/a=", "etc/b=", "etc/shop/a=",
			},
			Usage{}, Usage{}, "/etc/a /etc/shop /usr/bin/shop?",
		},
		{"a name alone means nothing after a pass", []string{"etc/shop/a="}, Usage{}, passed, ""},
		{"a spare copy in use", []string{"etc/app/a=/etc/app/b.old", "etc/app/b.old="}, read("/etc/app/a"), passed, "/etc/app /etc/app/b.old"},
		{"the interpreter of a hook", []string{"etc/hook=#!/usr/bin/env ruby", "usr/bin/ruby="}, read("/etc/hook"), passed, "/etc/hook /usr/bin/ruby?"},
		{
			"programs and passwords in /var", []string{"var/lib/a/.pgpass=", "var/lib/a/main.py=", "var/cache/a/page.php="},
			read("/var/lib/a/.pgpass /var/lib/a/main.py /var/cache/a/page.php"), passed, "/var/lib/a/.pgpass /var/lib/a/main.py",
		},
		{
			"the names of other machines", []string{"etc/a=pg://db:5432 me self # old", "etc/hosts=10.0.0.5 db old\n127.0.1.1 me\n10.0.0.1 n1 self"},
			read("/etc/a"), passed, "/etc/a /etc/hosts (host db)",
		},
		{"a large directory", large, read("/etc/a.conf /srv/www/7"), passed, "/etc/a.conf /srv/www/7 /srv/www?"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := selection(t, test.files, test.here, test.there, func() {}); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestAdministratorsFileInTheDirectoryOfAService(t *testing.T) {
	machine.Require(t, machine.Chown)
	got := selection(t, []string{"var/lib/apps/shop.war=", "var/lib/apps/sessions="}, Usage{}, Usage{Read: []string{"/var/lib/apps"}}, func() {
		write(t, "etc/vpn.key", "")
		must(t, os.Symlink("/etc/vpn.key", "var/lib/apps/trap"))
		must(t, os.Lchown("var/lib/apps/trap", 123, 123))
		must(t, os.Chown("var/lib/apps", 123, 123))
		must(t, os.Chown("var/lib/apps/sessions", 123, 123))
	})
	if got != "/var/lib/apps/shop.war" {
		t.Errorf("got %q", got)
	}
}

func TestBackupSelectsNothing(t *testing.T) {
	var here Usage
	for i := range maxOwnConfiguration + 1 {
		here.Read = append(here.Read, fmt.Sprint("/etc/", i, "/a"))
	}
	if got := selection(t, []string{"etc/1/a="}, here, Usage{}, func() {}); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestUploadsOfAFormerOwnerAreNoDifference(t *testing.T) {
	here := Manifest{"/srv/www/upload": {Kind: File}, "/etc/app/old": {Kind: File}, "/srv/listed/old": {Kind: File}}
	got := Set{Listed: []string{"/srv/listed"}}.Compare(here, Manifest{})
	if len(got) != 2 || got[0].Path != "/etc/app/old" || got[1].Path != "/srv/listed/old" {
		t.Errorf("got %v", got)
	}
}

func TestAnotherNodeCannotSelectTheMachinesFiles(t *testing.T) {
	used := Selection{Compared: []string{"/", "/etc", "/root", "/etc/shadow", "/etc/a/../shadow", "/etc/haven/key", "/usr/bin/sh", "a"}}
	if got := (Set{Services: []Service{{}}}).With(used, "n2").Paths(); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}

func TestRequiredDirectoryDiffersOnlyIfClosed(t *testing.T) {
	dir := func(group string, mode os.FileMode) Manifest {
		return Manifest{"/srv/site": {Kind: Directory, Rule: MustExist, User: "root", Group: group, Mode: mode}}
	}
	if got := (Set{}).Compare(dir("root", 0o750), dir("root", 0o755)); len(got) != 1 || !got[0].ByHand {
		t.Errorf("closed: got %v", got)
	}
	if got := (Set{}).Compare(dir("www-data", 0o750), dir("root", 0o755)); len(got) != 0 {
		t.Errorf("open to a group: got %v", got)
	}
}

func FuzzMentions(f *testing.F) {
	f.Add("ExecStart=-/bin/a \\\n --b=/etc/%i.conf # /c\n<!-- /d -->\nhash:/etc/e, http://f/g")
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range append(mentionsIn([]byte(text)), mentionsInUnit("a@b.service", []byte(text))...) {
			if !path.IsAbs(name) || path.Clean(name) != name {
				t.Errorf("found %q", name)
			}
		}
	})
}
