package exports

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"haven/test/support/capped"
)

var tables = map[string]string{
	"# nothing\n\n":                     "[]",
	"/a/ h(rw,sync)\t10.0.0.0/24 # why": "[{/a h [rw sync]} {/a 10.0.0.0/24 []}]",
	"/a\n/b -ro\r\n":                    "[{/a * []} {/b * [ro]}]",
	"/a h (rw)":                         "[{/a h []} {/a * [rw]}]",
	"/a -ro,sync h(rw)\\\n  i":          "[{/a h [ro sync rw]} {/a i [ro sync]}]",
	"# not continued \\\n/a#b h":        "[{/a#b h []}]",
	`"/a #b" h`:                         "[{/a #b h []}]",
	`/a\040\042\303\244\777 fd00::/64`:  `[{/a "ä\777 fd00::/64 []}]`,
}

func TestParse(t *testing.T) {
	for text, want := range tables {
		if got := fmt.Sprint(Parse(text)); got != want {
			t.Errorf("Parse(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestRead(t *testing.T) {
	root := t.TempDir()
	directory := root + "/etc/exports.d/"
	err := errors.Join(
		os.MkdirAll(directory, 0o755),
		os.WriteFile(directory+"a.exports", []byte("/a h"), 0o644),
		os.WriteFile(directory+"a.exports~", []byte("/backup h"), 0o644),
		os.WriteFile(directory+".a.exports", []byte("/hidden h"), 0o644),
		os.Symlink("nowhere", directory+"dangling.exports"),
	)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Read(root)
	if want := "map[/etc/exports.d/a.exports:[{/a h []}]]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("Read = %v, %v, want %s", got, err, want)
	}
}

func TestEndlessTableIsRefused(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink("/dev/zero", root+"/etc/exports")); err != nil {
		t.Fatal(err)
	}
	capped.Run(t, func() {
		if _, err := Read(root); err == nil {
			t.Error("the table was accepted")
		}
	})
}

func FuzzParse(f *testing.F) {
	for text := range tables {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, entry := range Parse(text) {
			if entry.Path == "" || entry.Client == "" {
				t.Errorf("incomplete entry %q", entry)
			}
		}
	})
}
