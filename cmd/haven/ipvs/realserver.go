package ipvs

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/director/realserver"
)

// manualOwner is the owner of the addresses that realserver-setup adds to lo.
const manualOwner = "realserver-setup"

func realserverSetupCommand(env *cli.Env) *cobra.Command {
	var remove bool
	var form, runDir string
	cmd := &cobra.Command{
		Use:     "realserver-setup ADDRESS… [--remove] [--print FORM]",
		Short:   "Set up this host as a real server: virtual IP on lo, without ARP",
		Example: "  haven ipvs realserver-setup 10.0.0.100\n  haven ipvs realserver-setup 10.0.0.100 --print systemd",
		Long: `For a host outside the cluster that a director forwards to by direct routing. It raises
arp_ignore to 1 and arp_announce to 2, so that the host does not answer ARP for the virtual
IPs, and then adds them to lo as host addresses. It needs root, but no daemon, and prints
each change. The changes do not survive a reboot.

--remove removes the addresses and restores the previous settings.

--print changes nothing and prints a permanent setup: a systemd unit (systemd), files for
systemd-networkd (networkd) or ifupdown (ifupdown), each including the sysctl settings, or
only the settings (sysctl). None of them needs Haven on that host.

On a cluster node, use the realserver agent instead.`,
		Args:              cli.MinArgs(1, "which addresses?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, words []string) error {
			var addrs []netip.Addr
			for _, w := range words {
				a, err := realserver.ParseAddress(w)
				if err != nil {
					return cli.Usagef("realserver-setup: %v", err)
				}
				if !slices.Contains(addrs, a) {
					addrs = append(addrs, a)
				}
			}
			if form != "" {
				if remove {
					return cli.Usagef("realserver-setup: --print and --remove are mutually exclusive")
				}
				return printPermanent(env, form, addrs)
			}

			host := &realserver.Host{Dir: filepath.Join(runDir, "realserver")}
			if remove {
				return removeRealserver(env, host, addrs)
			}
			return setupRealserver(env, host, addrs)
		},
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "remove the addresses from lo")
	cmd.Flags().StringVar(&form, "print", "",
		"print a configuration that makes it permanent: "+strings.Join(realserver.Formats, ", "))
	cmd.Flags().StringVar(&runDir, "run-dir", "/run/haven", "directory for the previous settings; must be emptied at boot")
	_ = cmd.RegisterFlagCompletionFunc("print",
		cobra.FixedCompletions(realserver.Formats, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func printPermanent(env *cli.Env, form string, addrs []netip.Addr) error {
	text, err := realserver.Permanent(form, addrs)
	if err != nil {
		return cli.Usagef("realserver-setup: %v", err)
	}
	env.PrintResult(map[string]string{"form": form, "text": text}, "%s", text)
	return nil
}

func setupRealserver(env *cli.Env, host *realserver.Host, addrs []netip.Addr) error {
	for _, a := range addrs {
		places, err := realserver.Interfaces(a)
		if err != nil {
			return cli.Errorf(api.CodeError, "realserver-setup: %v", err)
		}
		if i := slices.IndexFunc(places, func(s string) bool { return s != "lo" }); i >= 0 {
			return cli.Errorf(api.CodeError,
				"realserver-setup: %s is on %s, so this host answers ARP for it like a director; "+
					"remove it there (ip address show dev %[2]s), or run this on a real server", a, places[i])
		}
	}

	changed, err := host.Add(manualOwner, addrs...)
	showChanged(env, changed, err)
	if err != nil {
		return cli.Errorf(api.CodeError, "realserver-setup: %v", err)
	}
	for _, a := range addrs {
		there, err := realserver.OnLoopback(a)
		switch {
		case err != nil:
			return cli.Errorf(api.CodeError, "realserver-setup: %v", err)
		case !there:
			return cli.Errorf(api.CodeError, "realserver-setup: %s was not added to lo: "+
				"this node is the active director for it; it is added when the group moves away (see haven status)", a)
		}
	}
	env.PrintText("this lasts until the next boot; to make it permanent, see haven ipvs realserver-setup --print systemd %s\n",
		joinAddresses(addrs))
	return nil
}

func removeRealserver(env *cli.Env, host *realserver.Host, addrs []netip.Addr) error {
	changed, err := host.Release(manualOwner, addrs...)
	showChanged(env, changed, err)
	if err != nil {
		return cli.Errorf(api.CodeError, "realserver-setup: %v", err)
	}
	for _, a := range addrs {
		there, err := realserver.OnLoopback(a)
		if err != nil {
			return cli.Errorf(api.CodeError, "realserver-setup: %v", err)
		}
		if there {
			return cli.Errorf(api.CodeError,
				"realserver-setup: %s stays on lo: it was there before, or a resource of the cluster needs it there; "+
					"to remove it manually, run: ip address del %[1]s/%d dev lo",
				a, a.BitLen())
		}
	}
	return nil
}

func showChanged(env *cli.Env, changed []string, err error) {
	switch {
	case err != nil && len(changed) == 0: // the caller reports the error
	case env.JSON:
		if changed == nil {
			changed = []string{}
		}
		env.PrintJSON(map[string][]string{"changed": changed})
	case len(changed) == 0:
		env.Printf("nothing to change\n")
	default:
		env.Printf("%s\n", strings.Join(changed, "\n"))
	}
}

func joinAddresses(addrs []netip.Addr) string {
	var words []string
	for _, a := range addrs {
		words = append(words, fmt.Sprint(a))
	}
	return strings.Join(words, " ")
}
