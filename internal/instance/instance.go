// Package instance defines where a daemon's files are, so that haven and havend agree on the paths. A machine may have
// several daemons, each for another cluster.
package instance

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Instance is one daemon of a machine. The zero value is the default instance, havend.service.
type Instance struct {
	Name string // of a witness that runs as havend@NAME.service
	Dir  string // the directory that holds all its files
}

const templateDir = "/var/lib/haven@"

// validName matches names that need no escaping in a unit name, and are a valid user name after "haven-".
var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,24}$`)

// Choose returns the instance with the name, or else the one in dir or in $HAVEN_DIR. Without any of these it returns
// the user's own instance, if that instance has a key, and otherwise the default instance.
func Choose(name, dir string) (Instance, error) {
	switch {
	case name != "" && dir != "":
		return Instance{}, errors.New("--instance and --dir are mutually exclusive")
	case name != "" && !validName.MatchString(name):
		return Instance{}, fmt.Errorf("--instance %q: expected up to 25 letters, digits, dashes and underscores", name)
	case name != "":
		return Instance{Name: name, Dir: templateDir + name}, nil
	}
	dir = cmp.Or(dir, os.Getenv("HAVEN_DIR"))
	if dir != "" {
		dir, err := filepath.Abs(dir)
		return Instance{Dir: dir}, err
	}
	if own, err := ForUser(); err == nil && os.Geteuid() != 0 {
		if _, err := os.Stat(own.Key()); err == nil {
			return own, nil
		}
	}
	return Instance{}, nil
}

// ForUser returns the instance of a user who is not root (XDG Base Directory Specification).
func ForUser() (Instance, error) {
	if state := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return Instance{Dir: filepath.Join(state, "haven")}, nil
	}
	home, err := os.UserHomeDir()
	return Instance{Dir: filepath.Join(home, ".local/state/haven")}, err
}

// ListNamed returns this machine's instances of havend@.service that have joined a cluster. Only root sees them.
func ListNamed() (all []Instance) {
	keys, _ := filepath.Glob(templateDir + "*/key") // the pattern is valid
	for _, key := range keys {
		dir := filepath.Dir(key)
		all = append(all, Instance{Name: strings.TrimPrefix(dir, templateDir), Dir: dir})
	}
	return all
}

// IsDefault reports whether the instance is havend.service, with its files in /etc, /var/lib and /run.
func (i Instance) IsDefault() bool { return i == Instance{} }

// Unit returns the instance's systemd unit, or "" if haven run supervises the daemon.
func (i Instance) Unit() string {
	switch {
	case i.IsDefault():
		return "havend.service"
	case i.Name != "":
		return "havend@" + i.Name + ".service"
	}
	return ""
}

// TemplateUnit returns havend@NAME without ".service", or "" if i is not an instance of that template.
func (i Instance) TemplateUnit() string {
	if i.Name == "" {
		return ""
	}
	return "havend@" + i.Name
}

// Flags returns the flags that make haven and havend choose the instance.
func (i Instance) Flags() []string {
	switch {
	case i.IsDefault():
		return nil
	case i.Name != "":
		return []string{"--instance", i.Name}
	}
	return []string{"--dir", i.Dir}
}

func (i Instance) configDir() string { return cmp.Or(i.Dir, "/etc/haven") }

// MakeDir makes the directory of the instance's configuration and key.
func (i Instance) MakeDir() error {
	if i.IsDefault() {
		return os.MkdirAll(i.configDir(), 0o755)
	}
	if err := os.MkdirAll(i.Dir, 0o700); err != nil {
		return err
	}
	if i.Name == "" {
		return nil
	}
	// systemd gives the files to the unit's user only if the directory is not that user's yet.
	return os.Chown(i.Dir, 0, 0)
}

// Config returns the path of the instance's haven.toml.
func (i Instance) Config() string { return filepath.Join(i.configDir(), "haven.toml") }

// Key returns the path of the instance's key file.
func (i Instance) Key() string { return filepath.Join(i.configDir(), "key") }

// Listen returns the path of a file that may hold the default of havend --listen.
func (i Instance) Listen() string { return filepath.Join(i.configDir(), "listen") }

// SetupMarker returns the path of a file that exists while init or join makes the instance a node. The command keeps
// the file locked, so an unlocked file was left by an interrupted command.
func (i Instance) SetupMarker() string { return filepath.Join(i.configDir(), "unfinished") }

// Log returns the path of the daemon's log, if haven join has started the daemon without systemd.
func (i Instance) Log() string { return filepath.Join(i.Dir, "log") }

// HasStore reports whether the instance has a cluster's log, from which its daemon starts without a file.
func (i Instance) HasStore() bool {
	_, err := os.Stat(filepath.Join(i.StateDir(), "haven.db"))
	return err == nil
}

// StateDir returns the directory of the instance's copy of the cluster's log.
func (i Instance) StateDir() string {
	if i.IsDefault() {
		return "/var/lib/haven"
	}
	return filepath.Join(i.Dir, "state")
}

// RunDir returns the directory of the instance's runtime files. The files record the boot ID, so the directory need not
// be emptied at boot.
func (i Instance) RunDir() string {
	switch {
	case i.IsDefault():
		return "/run/haven"
	case i.Name != "":
		return "/run/haven@" + i.Name
	}
	return filepath.Join(i.Dir, "run")
}

// Socket returns the path of the instance's control socket.
func (i Instance) Socket() string { return filepath.Join(i.RunDir(), "haven.sock") }
