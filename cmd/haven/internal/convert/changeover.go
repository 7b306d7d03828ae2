package convert

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
	"haven/convert/changeover"
	"haven/internal/network"
	"haven/problem"
)

// addSiteFlags adds the --address flag to a converter's command, and the changeover plan to its help text.
func addSiteFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringArray("address", nil,
		"a node's own address as `NODE=ADDRESS`, if the files do not contain it; repeat for each node and link")
	last := strings.LastIndex(cmd.Long, "\n\n") // the paragraph with the exit codes stays last
	cmd.Long = cmd.Long[:last] + "\n\n" + planHelp + cmd.Long[last:]
	return cmd
}

// finishConversion completes, verifies and prints a converter's result. err is the converter's error.
func finishConversion(env *cli.Env, cmd *cobra.Command, files string, converted *changeover.Conversion, err error) error {
	splitBrainAccepted, usageErr := acceptsSplitBrain(cmd)
	if usageErr != nil {
		return usageErr
	}
	if err != nil {
		return showInputError(env, files, err)
	}
	var site changeover.Site
	if env.Host.Site != nil {
		site = env.Host.Site(&converted.Cluster)
	}
	site.Addresses, err = parseAddressFlags(cmd, &converted.Cluster)
	if err != nil {
		return err
	}

	before, err := readExistingOutput(env, &site)
	if err != nil {
		return err
	}
	converted.Complete(cmd.Context(), site)
	output := &outputReader{before: before, onNode: site.Node != ""}
	protectMailQueues(converted, output)
	protectStorage(converted, output, splitBrainAccepted)
	verifyConversion(converted, output)
	return showResult(env, converted, Conversion{File: files, Text: converted.Text(), Plan: converted.Plan})
}

// showInputError reports that the old files cannot be read, or are invalid.
func showInputError(env *cli.Env, files string, err error) error {
	v := Conversion{File: files}
	if !errors.As(err, &v.Errors) {
		return cli.FileError(err)
	}
	return showConversion(env, v)
}

// showResult prints v with the converter's messages. For an unusable result it prints only the messages.
func showResult(env *cli.Env, converted *changeover.Conversion, v Conversion) error {
	if len(converted.Errors) > 0 {
		v = Conversion{File: v.File}
	}
	protectPasswords(env, converted, v.Text)
	converted.RedactPasswords()
	v.Errors = converted.Errors
	v.Warnings = converted.Warnings
	v.Unsupported = converted.Unsupported
	return showConversion(env, v)
}

// protectPasswords makes the file to which standard output is redirected private, if the text has passwords. Only where
// that is impossible, as for a pipe, is it left to the user.
func protectPasswords(env *cli.Env, converted *changeover.Conversion, text string) {
	if redact.Censor(&converted.Cluster)(text) == text {
		return
	}
	if out, ok := env.Out.(*os.File); ok {
		if info, err := out.Stat(); err == nil && info.Mode().IsRegular() && out.Chmod(0o600) == nil {
			return
		}
	}
	converted.Warn(problem.Place{}, "the output contains the old files' passwords in clear text",
		"run chmod 600 on every copy; fence devices and checks can use password_file or secret_file instead")
}

// outputReader reads a converter's output as haven configure verify would.
type outputReader struct {
	before string // the text to which the output is appended
	onNode bool   // fence agents are required only if this machine is a node

	// The last text and its result. Most outputs have no storage, and so do not change between two steps.
	text    string
	reading *standard.Reading
	err     error
}

// read may return a partial result together with an error.
func (o *outputReader) read(converted *changeover.Conversion) (*standard.Reading, error) {
	if text := o.before + converted.Text(); text != o.text {
		s := configure.Source{File: "haven.toml", Text: text, CheckAgents: o.onNode}
		o.text = text
		o.reading, o.err = s.Read()
	}
	return o.reading, o.err
}

// protectMailQueues lets this machine's agents tell which mail servers of the output have no storage, and protects their queues.
func protectMailQueues(converted *changeover.Conversion, output *outputReader) {
	if len(converted.Errors) > 0 {
		return
	}
	if r, _ := output.read(converted); r != nil { // verifyConversion reports the errors that remain
		converted.ProtectMailQueues(&r.Loaded.Cluster)
	}
}

// protectStorage lets this machine's agents tell which resources of the output are storage, and protects those.
func protectStorage(converted *changeover.Conversion, output *outputReader, splitBrainAccepted bool) {
	if len(converted.Errors) > 0 {
		return
	}
	if r, _ := output.read(converted); r != nil { // verifyConversion reports the errors that remain
		converted.ProtectStorage(&r.Loaded.Cluster, splitBrainAccepted)
		converted.ExpectNoFailover()
	}
}

// splitBrainFlag belongs to the converters whose groups can have storage.
const splitBrainFlag = "split-brain"

// addSplitBrainFlag adds --split-brain to a converter's command, and returns the command.
func addSplitBrainFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String(splitBrainFlag, "",
		"with the `value` accepted, let storage fail over without fencing, so that two nodes may write to it at once")
	return cmd
}

// acceptsSplitBrain reads --split-brain.
func acceptsSplitBrain(cmd *cobra.Command) (bool, error) {
	value, _ := cmd.Flags().GetString(splitBrainFlag) // empty for a converter without the flag
	if value != "" && value != "accepted" {
		return false, cli.Usagef("--split-brain %q: the only valid value is accepted", value)
	}
	return value != "", nil
}

// verifyConversion adds an error if the output runs nothing, or if haven configure verify would refuse the output after
// the file's existing text. Warnings are left to a verify on the nodes, which have the agents and interfaces.
func verifyConversion(converted *changeover.Conversion, output *outputReader) {
	if len(converted.Errors) > 0 {
		return
	}
	// A cluster may have its fence devices before its services. If a service was left out, the devices alone are of no
	// use.
	onlyFencing := len(converted.Cluster.Fencing) > 0 && len(converted.Unsupported) == 0
	if len(converted.Cluster.Groups)+len(converted.Cluster.Directors) == 0 && !onlyFencing {
		converted.Errors = problem.List{{Headline: "found no virtual IP or service that can be converted",
			Fix: "check that these are the files that the cluster uses"}}
		return
	}

	_, err := output.read(converted)
	errs, _ := errors.AsType[problem.List](err) // a text cannot be unreadable
	for _, p := range errs {
		p.Headline = "the output would be invalid: " + p.Headline
		p.Fix = strings.TrimSpace(p.Fix + "\ncorrect this in a copy of the old files, or on this machine, and convert again")
		converted.Errors = append(converted.Errors, p)
	}
}

// parseAddressFlags reads --address.
func parseAddressFlags(cmd *cobra.Command, c *config.Cluster) (map[string][]string, error) {
	addresses := map[string][]string{}
	given, _ := cmd.Flags().GetStringArray("address") // see addSiteFlags
	for _, text := range given {
		node, address, _ := strings.Cut(text, "=")
		a, err := netip.ParseAddr(address)
		if _, known := c.Node(node); err != nil || !known {
			return nil, cli.Usagef("--address %s: expected NODE=ADDRESS, where NODE is one of %s",
				text, strings.Join(changeover.NodeNames(c), ", "))
		}
		addresses[node] = append(addresses[node], a.String())
	}
	return addresses, nil
}

// readExistingOutput records in site which file standard output is redirected to, if any. If that file already holds
// a haven.toml, it returns the text.
func readExistingOutput(env *cli.Env, site *changeover.Site) (string, error) {
	out, ok := env.Out.(*os.File)
	if !ok || env.JSON {
		return "", nil
	}
	link := fmt.Sprintf("/proc/self/fd/%d", out.Fd())
	text, err := config.ReadLimited(link)
	if err != nil {
		return "", nil // a terminal or a pipe
	}
	site.File, _ = os.Readlink(link) // without the path, the plan asks to save the output
	if !strings.Contains(string(text), "[nodes") {
		return "", nil
	}
	site.Existing, err = haventoml.Parse(site.File, text)
	if err != nil {
		return "", cli.Errorf(api.CodeBadConfig, "nothing was appended to %s because it has errors:\n%v", site.File, err)
	}
	return string(text), nil
}

// LocalSite returns what this machine knows about the nodes of a cluster.
func LocalSite(c *config.Cluster) changeover.Site {
	site := changeover.Site{Resolve: func(ctx context.Context, name string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	}}
	host, _ := os.Hostname() // empty on error, which is no node's name
	for _, n := range c.Nodes {
		if standard.HostMatchesNode(host, n.Name) && !n.Witness {
			site.Node = n.Name
		}
	}
	if v, err := network.Current(); err == nil {
		for _, a := range v.Addresses() {
			if l := v.Interface(a.Index); l != nil && !l.Loopback() {
				site.LocalAddresses = append(site.LocalAddresses, netip.PrefixFrom(a.IP, a.Bits))
			}
		}
	}
	return site
}
