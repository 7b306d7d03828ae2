package postgresql

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"haven/agents/database/internal/datadir"
	"haven/internal/fileproxy"
	"haven/internal/nodefile"
)

// placement is the part of a server's layout that only its data directory records. Haven keeps a copy outside that
// directory, so that a server whose data directory has been emptied is rebuilt on the same disks and with the same
// port.
type placement struct {
	Data        string
	Identity    uint64 // of the database, within which the OIDs are valid
	Port        string
	WAL         string            // the target of pg_wal; empty if pg_wal is not a link
	Tablespaces map[string]string // locations by OID
}

func (s *server) placementFile() nodefile.File {
	return nodefile.Durable(filepath.Join(s.StateDir, s.Unit+".layout"))
}

// savedPlacement returns the last placement that was saved for this data directory, or the zero value. A
// damaged record is replaced as soon as the data directory holds a database.
func (s *server) savedPlacement(l *layout) (p placement) {
	if s.StateDir == "" {
		return p
	}
	p, err := s.placementFile().ReadJSON[placement]()
	if err != nil || p.Data != l.data {
		return placement{}
	}
	return p
}

// readPlacement reads the placement from the data directory. complete is false if the directory holds no database.
func (l *layout) readPlacement() (p placement, complete bool) {
	p = placement{Data: l.data, Port: l.settings["port"].Value, Tablespaces: map[string]string{}}
	links, _ := fileproxy.ReadDir(l.dataPath("pg_tblspc"))
	for _, link := range links {
		if link.Type()&os.ModeSymlink != 0 {
			p.Tablespaces[link.Name()] = datadir.RealPath(l.dataPath("pg_tblspc", link.Name()))
		}
	}
	wal, walErr := fileproxy.Lstat(l.dataPath("pg_wal"))
	if walErr == nil && wal.Mode()&os.ModeSymlink != 0 {
		p.WAL = datadir.RealPath(l.dataPath("pg_wal"))
	}
	control, err := l.readControl()
	p.Identity = control.Identity
	return p, err == nil && walErr == nil && exists(l.dataPath("pg_tblspc")) && exists(l.config)
}

// savePlacement saves the placement if it has changed, and if the data directory holds a database.
func (s *server) savePlacement(l *layout) error {
	p, complete := l.readPlacement()
	if !complete || s.StateDir == "" || reflect.DeepEqual(s.saved.Load(), &p) {
		return nil
	}
	if !reflect.DeepEqual(s.savedPlacement(l), p) {
		if err := s.placementFile().WriteJSON(p); err != nil {
			return err
		}
	}
	s.saved.Store(&p)
	return nil
}

// directories returns the directories outside the data directory.
func (p placement) directories() (dirs []string) {
	for _, location := range p.Tablespaces {
		dirs = append(dirs, location)
	}
	slices.Sort(dirs)
	if p.WAL != "" {
		dirs = append(dirs, p.WAL)
	}
	return dirs
}

// certificateFiles returns the paths at which the server may have certificates and keys, which can differ between nodes.
func (l *layout) certificateFiles() (paths []string) {
	for _, name := range []string{"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file", "krb_server_keyfile"} {
		paths = append(paths, datadir.AbsPath(l.data, l.settings[name].Value))
	}
	for _, pattern := range []string{"*.crt", "*.key", "*.pem"} {
		found, _ := fileproxy.Glob(l.dataPath(pattern))
		paths = append(paths, found...)
	}
	return paths
}

// configFiles returns the paths at which the server may have its configuration.
func (l *layout) configFiles() []string {
	paths, _ := fileproxy.Glob(l.dataPath("*.conf"))
	paths = append(paths, l.hbaFile(), datadir.AbsPath(l.data, l.settings["ident_file"].Value))
	return append(paths, l.included...)
}
