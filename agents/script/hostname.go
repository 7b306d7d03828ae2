package script

import "os"

// hostname returns the node's name as Heartbeat gives it to scripts.
func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}
