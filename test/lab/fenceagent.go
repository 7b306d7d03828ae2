package lab

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// FenceAgent is the program in every node's PATH that cuts and restores the
// power of the lab's nodes. It takes name=value lines on its standard input as
// the fence-agents programs do (FenceAgentAPI.md of ClusterLabs/fence-agents):
// action (off, on, reboot, status, monitor, list, metadata), plug or its older name
// port, and device, which names the [Faults] to use. Like those programs, it ignores
// nodename, and its action monitor tests no plug.
const FenceAgent = "fence_lab"

// fenceTimeout is the agent's timeout. It is longer than that of any caller.
const fenceTimeout = 10 * time.Minute

const powerVariable = "HAVEN_LAB_POWER"

// Exit codes of a fence agent.
const (
	fenceOK     = 0
	fenceFailed = 1
	fenceOff    = 2 // status: reachable, and the node is off
)

// runFenceAgent is the program [FenceAgent].
func runFenceAgent() int {
	code, err := runFenceAction(readFenceRequest(os.Stdin))
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", FenceAgent, err)
		return fenceFailed
	}
	return code
}

// readFenceRequest parses the agent's name=value lines.
func readFenceRequest(input io.Reader) fenceRequest {
	params := map[string]string{"action": "reboot", "device": "lab"}
	lines := bufio.NewScanner(input)
	for lines.Scan() {
		name, value, ok := strings.Cut(strings.TrimSpace(lines.Text()), "=")
		if ok && !strings.HasPrefix(name, "#") {
			params[name] = strings.Trim(value, `"`)
		}
	}
	host, _ := os.Hostname()
	return fenceRequest{
		Device: params["device"],
		From:   host,
		Action: params["action"],
		Target: cmp.Or(params["plug"], params["port"]),
	}
}

// runFenceAction returns the agent's exit code, which counts only if there is no error.
func runFenceAction(request fenceRequest) (int, error) {
	switch request.Action {
	case "metadata":
		fmt.Print(fenceMetadata)
		return fenceOK, nil
	case "off", "on", "monitor":
		_, err := callPowerSwitch(request)
		return fenceOK, err
	case "reboot":
		request.Action = "off"
		if _, err := callPowerSwitch(request); err != nil {
			return fenceFailed, err
		}
		request.Action = "on"
		_, _ = callPowerSwitch(request) // the node is fenced even if it stays off
		return fenceOK, nil
	case "status":
		response, err := callPowerSwitch(request)
		if !response.On {
			return fenceOff, err
		}
		return fenceOK, err
	case "list":
		response, err := callPowerSwitch(request)
		for _, node := range response.Nodes {
			fmt.Printf("%s,%s\n", node, node)
		}
		return fenceOK, err
	}
	return fenceFailed, fmt.Errorf("unknown action %q", request.Action)
}

func callPowerSwitch(request fenceRequest) (fenceResponse, error) {
	var response fenceResponse
	c, err := net.DialTimeout("unix", os.Getenv(powerVariable), fenceTimeout)
	if err != nil {
		return response, fmt.Errorf("reach the lab's power switch: %w", err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(fenceTimeout))
	if err := json.NewEncoder(c).Encode(request); err != nil {
		return response, err
	}
	if err := json.NewDecoder(c).Decode(&response); err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("the lab has ended")
		}
		return response, err
	}
	if response.Error != "" {
		return response, errors.New(response.Error)
	}
	return response, nil
}

const fenceMetadata = `<?xml version="1.0" ?>
<resource-agent name="fence_lab" shortdesc="Power switch of a lab's nodes">
<longdesc>Cuts and restores the power of the nodes of a lab made of network namespaces.</longdesc>
<parameters>
	<parameter name="action" unique="0" required="1"><content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc></parameter>
	<parameter name="plug" unique="0" required="1" obsoletes="port"><content type="string"/><shortdesc lang="en">Name of the node</shortdesc></parameter>
	<parameter name="port" unique="0" required="1" deprecated="1"><content type="string"/><shortdesc lang="en">Name of the node</shortdesc></parameter>
	<parameter name="device" unique="0" required="0">
		<content type="string" default="lab"/><shortdesc lang="en">Name of the device's behaviour</shortdesc>
	</parameter>
</parameters>
<actions>
	<action name="on" automatic="0"/>
	<action name="off"/>
	<action name="reboot"/>
	<action name="status"/>
	<action name="list"/>
	<action name="monitor"/>
	<action name="metadata"/>
</actions>
</resource-agent>
`
