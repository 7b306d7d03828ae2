package startup

import (
	"haven/config"
	"haven/internal/instance"
)

// Settings are the daemon's flags, which havend --help describes.
type Settings struct {
	Instance     instance.Instance
	ConfigFile   string
	HeartbeatDir string
	SplitBrain   string
	Node         string
	KnownNode    string // this node's name, once the daemon has read it from its store or its file
	Check        bool
	StateDir     string
	RunDir       string
	Socket       string
	Key          string
	Listen       config.Listen
	Verbose      bool
}

// ServeAddress returns the address at which to serve metrics or the page. The instances of havend@.service
// open none: their clusters do not know of each other, and would choose the same ports.
func (s *Settings) ServeAddress(address string) string {
	if s.Instance.Name != "" {
		return ""
	}
	return address
}
