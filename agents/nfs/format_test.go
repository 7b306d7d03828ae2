package nfs

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"testing"
	"time"
)

// unnumberedState returns the state that versions 0.4.0 and 0.5.0 leave.
func unnumberedState(t *testing.T) state {
	s := newAgent(t).state()
	write(t, s.path("name"), "haven-x")
	write(t, s.path("lease"), "2m0s")
	write(t, s.path("clients.json"), `{"locking":["10.0.0.7"]}`)
	write(t, s.path("statd/state"), string(binary.NativeEndian.AppendUint32(nil, 41)))
	return s
}

// filesOf returns the content of each file of the state.
func filesOf(t *testing.T, s state) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(s.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(s.path(name))
		files[name] = string(content)
		return err
	}))
	return files
}

func TestPinnedStateOpens(t *testing.T) {
	for name, format := range map[string]string{"without a number": "", "with a number": "1\n", "with a damaged number": "\x00\x00"} {
		t.Run(name, func(t *testing.T) {
			s := unnumberedState(t)
			if format != "" {
				write(t, s.path("format"), format)
			}
			wantFiles := filesOf(t, s)

			got, err := s.beginRestart(15 * time.Second)
			must(t, err)
			want := restartState{Name: "haven-x", StateNumber: 43, Clients: clients{Locking: []string{"10.0.0.7"}}, Grace: 2 * time.Minute}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}

			// The number is added, and the other files keep their layout.
			wantFiles["format"] = "1\n"
			wantFiles["statd/state"] = string(binary.NativeEndian.AppendUint32(nil, 43))
			if files := filesOf(t, s); !maps.Equal(files, wantFiles) {
				t.Errorf("the files are %q, want %q", files, wantFiles)
			}
		})
	}
}

func TestNewerStateIsRefusedAndKept(t *testing.T) {
	s := unnumberedState(t)
	write(t, s.path("format"), "2\n")
	write(t, s.path("statd/sm/c1"), "a record\n")
	before := filesOf(t, s)

	_, err := s.beginRestart(4 * time.Minute)
	wantError(t, err, "a newer Haven has written it in format 2")
	if errors.Is(err, errDamaged) {
		t.Error("the state counts as damaged, and would be replaced")
	}
	if after := filesOf(t, s); !maps.Equal(after, before) {
		t.Errorf("the files have changed from %q to %q", before, after)
	}
}
