# image.sh IMAGE: two nodes and a witness run from the image under systemd-nspawn, as the pages say.
# It runs in an empty directory, in network and process namespaces of its own.
set -eu
trap '[ $? = 0 ] || tail -n 30 ./*.log' EXIT
mount -t tmpfs tmpfs /run
mkdir image root
tar -xC image -f "$1"
tar -xpC root -f "image/$(jq -r '.[0].Layers[0]' image/manifest.json)"
config=image/$(jq -r '.[0].Config' image/manifest.json)

ip link add switch up type bridge
number=10
for host in n1 n2 w1; do
	ip netns add $host
	ip link add $host up master switch type veth peer eth0 netns $host
	ip -n $host address add 10.0.0.$((number += 1))/24 dev eth0
	ip -n $host link set eth0 up
	install -d -m 1777 $host/volume
	cp -al root $host/root
done

eventually() { timeout 60 bash -c "until $1; do sleep 0.1; done" || { echo "never: $1"; return 1; }; }
# start HOST USER CAPABILITIES [VARIABLE=VALUE…]
start() {
	jq --arg host "$1" --arg user "$2" --argjson caps "$3" --arg dir "$PWD/$1" '.config as $c
		| (if $user == "" then $c.User else $user end | split(":") | map(tonumber)) as [$uid, $gid] | {
		ociVersion: "1.0.0", hostname: $host, root: {path: "root"},
		process: {args: ($c.Entrypoint + $c.Cmd), env: ($c.Env + $ARGS.positional), cwd: "/", user: {uid: $uid, gid: $gid},
			capabilities: {bounding: $caps, effective: $caps, permitted: $caps, inheritable: [], ambient: []}},
		mounts: [{destination: "/data", type: "bind", source: "\($dir)/volume", options: ["rbind"]}]
	}' "$config" --args -- "${@:4}" >"$1/config.json"
	nsenter --net="/run/netns/$1" systemd-nspawn -q --register=no --keep-unit --console=pipe -M "$1" --oci-bundle="$PWD/$1" </dev/null >>"$1.log" 2>&1 &
	echo $! >"$1/pid"
	eventually "pgrep -P $! -x haven >$1/init"
}
within() { HAVEN_DIR=/data/haven nsenter -t "$(cat "$1/init")" -m -u -n -p "${@:2}"; }
export -f within
token() { within n1 haven invite | sed -n 's/^token: //p'; }
node='["CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_NET_BIND_SERVICE"]'
healthy=$(jq -r '.config.Healthcheck.Test[1:] | join(" ")' "$config")
ok="within n1 haven status | grep -q '^OK: 2 nodes and 1 witness'"

start n1 0:0 "$node"
eventually "grep -q waiting n1.log"
if within n1 $healthy; then exit 1; fi
within n1 haven init --address 10.0.0.11 10.0.0.100/24
start n2 0:0 "$node" HAVEN_JOIN=10.0.0.11 HAVEN_TOKEN="$(token)"
eventually "grep -q 'n2 is a node' n2.log && grep -q 'a machine has joined' n1.log"
token >w1/volume/token
start w1 "" [] "HAVEN_JOIN=--witness 10.0.0.11" HAVEN_TOKEN_FILE=/data/token
eventually "grep -q 'w1 is a witness' w1.log && $ok"
grep -q '^CapBnd:.0*$' "/proc/$(cat w1/init)/status"
within w1 $healthy

echo "the witness stops at SIGTERM, and needs no token again"
kill "$(cat w1/init)"
wait "$(cat w1/pid)"
rm w1/volume/token
start w1 "" [] "HAVEN_JOIN=--witness 10.0.0.11" HAVEN_TOKEN_FILE=/data/token
eventually "within w1 $healthy >/dev/null && $ok"

echo "process 1 waits for orphans"
nsenter -t "$(cat w1/init)" -p sh -c 'sleep 0.1 &'
eventually "[ \$(pgrep -c -P $(cat w1/init)) = 1 ]"

echo "the address of a container that is killed expires, and moves"
eventually "ip -n n1 address | grep -q 10.0.0.100"
kill -KILL "$(cat n1/init)"
eventually "! ip -n n1 address | grep -q 10.0.0.100 && ip -n n2 address | grep -q 10.0.0.100"
within w1 $healthy
