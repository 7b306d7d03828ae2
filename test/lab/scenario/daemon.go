package scenario

import "fmt"

// Where the programs and their files are on every host, as in
// etc/systemd/havend.service.
const (
	havendFile = "/usr/local/sbin/havend"
	havenFile  = "/usr/local/bin/haven"
	unitFile   = "/etc/systemd/system/havend.service"
	keyFile    = "/etc/haven/key"
	configFile = "/etc/haven/haven.toml"
)

// hasSystemd is a shell condition: the host runs systemd.
const hasSystemd = `[ -d /run/systemd/system ]`

// enableDaemon makes a host's daemon start at boot.
const enableDaemon = `if ` + hasSystemd + `; then systemctl enable havend 2>&1; fi`

// Without systemd a loop replaces the unit: it restarts the daemon except after
// wrong flags and a wrong configuration. It writes nothing itself: the log may be blocked.
const restartLoop = `cd / && rm -f /run/lab-havend.stop && setsid sh -c 'while :; do
	` + havendFile + ` & echo $! >/run/lab-havend.pid; wait $! 2>/dev/null; code=$?
	[ -e /run/lab-havend.stop ] && break
	case $code in 64|78) break;; esac
	sleep 0.1
done' >>/var/log/havend.log 2>&1 </dev/null &`

// bootDaemon starts the daemon of a host that has just booted, where systemd
// does not.
const bootDaemon = hasSystemd + ` || { ` + restartLoop + ` }`

// WithoutBoot is a shell filter for the journal of one boot. It drops the messages of the early boot.
const WithoutBoot = `tac | sed '/ systemd\[1\]: Reached target sysinit.target/q' | tac`

// printLogs prints a host's logs after a failure.
const printLogs = `if command -v journalctl >/dev/null && ` + hasSystemd + `; then
	systemctl --no-pager --failed --no-legend --plain list-units
	journalctl -b --no-pager -o short-precise -n 250 | ` + WithoutBoot + `
else
	tail -n 250 /var/log/havend.log
fi 2>&1`

// script returns the shell commands of the step.
func (s daemonStep) script() string {
	choose := func(with, without string) string {
		return fmt.Sprintf("if %s; then\n%s\nelse\n%s\nfi", hasSystemd, with, without)
	}
	switch s.verb {
	case "start":
		return choose("systemctl start havend || { systemctl --no-pager -l status havend; exit 1; }", restartLoop)
	case "stop":
		return choose("systemctl stop havend",
			"touch /run/lab-havend.stop; pid=$(cat /run/lab-havend.pid) && kill $pid && while kill -0 $pid 2>/dev/null; do sleep 0.05; done")
	default: // kill: only the daemon, its services keep running
		return choose("systemctl kill --kill-whom=main --signal=KILL havend", "kill -9 $(cat /run/lab-havend.pid)")
	}
}
