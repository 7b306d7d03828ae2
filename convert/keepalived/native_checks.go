package keepalived

import (
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"haven/config"
)

// nativeCommands are the commands that mean exactly what a native check means. Each pattern matches a whole command,
// and captures a process, a unit, or a host and perhaps a port.
var nativeCommands = []struct {
	kind    config.CheckType
	pattern *regexp.Regexp
}{
	{config.CheckProcess, regexp.MustCompile(`^(?:killall (?:-q )?(?:-0|-s ?0)|pidof(?: -[sq])?|pgrep -x) (\w[\w.-]*)$`)},
	{config.CheckUnit, regexp.MustCompile(`^systemctl (?:-q |--quiet )?is-active (?:-q |--quiet )?(\w[\w@.-]*)(?: -q| --quiet)?$`)},
	{config.CheckTCP, regexp.MustCompile(`^nc (?:-v |-w ?\d+ )*-v?zv? (?:-v |-w ?\d+ )*([\w.:]+) (\d+)$`)},
	{config.CheckTCP, regexp.MustCompile(`^(?:: |echo |true |exec )?\d?[<>]+ ?/dev/tcp/([\w.:]+)/(\d+)$`)},
	{config.CheckPing, regexp.MustCompile(`^ping6? (?:-[qn] |-[wW] ?\d+ )*-c ?1 (?:-[qn] |-[wW] ?\d+ )*([\w.:]+)$`)},
}

// commandWrapping matches what surrounds a command without changing its result: a shell, a directory, discarded output,
// and an explicit exit code.
var commandWrapping = regexp.MustCompile(`^(?:(?:(?:/usr)?/s?bin/)?(?:env |(?:ba)?sh -c '?)?)+| ?[12&]?> ?(?:/dev/null|&[12])| && exit 0| \|\| exit 1'?$|'$`)

func (p *program) bareCommand() string {
	return commandWrapping.ReplaceAllString(strings.Join(p.argv, " "), "")
}

// native returns the native check for a program that is one such command and nothing else. Without a Type, there is none.
func (p *program) native() config.ServiceCheck {
	command := p.bareCommand()
	if strings.HasPrefix(command, "killall") && p.user != "root" {
		return config.ServiceCheck{} // killall finds only that user's processes
	}
	for _, n := range nativeCommands {
		if m := n.pattern.FindStringSubmatch(command); m != nil {
			return nativeCheck(n.kind, m[1:])
		}
	}
	return config.ServiceCheck{}
}

func nativeCheck(kind config.CheckType, found []string) config.ServiceCheck {
	c := newLocalCheck(kind)
	if kind == config.CheckProcess || kind == config.CheckUnit {
		c.Subject = found[0]
		return c
	}
	if found[0] != "localhost" && found[0] != "127.0.0.1" {
		var err error
		c.Address, err = netip.ParseAddr(found[0])
		if err != nil || c.Address.IsUnspecified() {
			return config.ServiceCheck{} // Haven does not look names up
		}
	}
	if kind == config.CheckPing {
		return c
	}
	port, err := strconv.ParseUint(found[1], 10, 16)
	if err != nil || port == 0 {
		return config.ServiceCheck{}
	}
	c.Port = int(port)
	return c
}
