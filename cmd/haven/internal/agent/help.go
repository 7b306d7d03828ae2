package agent

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const agentHelp = `A resource agent is the program or built-in driver that starts, stops and
monitors one kind of resource, such as a virtual IP or a file system. See
/usr/share/doc/haven/reference/agents.md.`

const listHelp = `Lists the resource agents that this node can use. To narrow the list, give a
class such as "ocf" or "lsb", or a part of an agent's name.`

const infoHelp = `Shows which agent a name stands for on this node, with its parameters and
timeouts. If NAME is a resource of the cluster, the command also shows the
settings of that resource.`

const testHelp = `Runs one operation of an agent on this node, as the daemon would, and shows the
agent's output. ACTION is "probe", "start", "stop", "monitor" or "conformance".
A start or monitor also runs the resource's health check.

NAME is an agent, a name from [resources], or GROUP/RESOURCE. KEY=VALUE sets a
parameter of the agent. Other words are the arguments that follow "::" in a
group's line.

The cluster does not know about this operation. So unless you give --force, the
command refuses (exit code 107) to start a resource that is running on another
node, and to start or stop a resource of a group that Haven is running on this
node.

The action "conformance" tests a whole agent. It starts and stops a resource
several times, probes it in each state, and checks that the agent keeps to its
timeouts and that a stop leaves no process, mount or address behind. For an OCF
agent it also checks the meta-data and the exit codes. The test always ends with
a stop, and kills any processes that are left. If the resource needs other
resources, start those first, and give the words of their line as NAME: the last
word is tested.

Use a spare resource for the conformance test. The test refuses (exit code 107)
a database, a resource that is running on this node, and a resource that has the
same agent and argument, the same address or the same storage as a resource of
the cluster.

Exit codes: 0 success, 7 the resource is not running, 1 the operation or a step
of the test has failed.`
