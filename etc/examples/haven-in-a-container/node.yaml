# A node in a container, for groups that consist of virtual IPs. The node has the machine's host name.
# Start the container, and then run:
#   docker compose -f node.yaml exec node haven init 10.0.0.100/24     on the first machine
#   docker compose -f node.yaml exec node haven join 10.0.0.11         on the second
services:
  node:
    image: localhost/haven:${VERSION}
    user: "0" # the container must run as root, because other users get no capabilities
    network_mode: host
    uts: host
    volumes: ["node:/data"]
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE]
    restart: unless-stopped
    healthcheck:
      test: [CMD, haven, link]
volumes:
  node:
