# A witness in a container. Start it with a token from `haven invite --witness`, and with the version of
# the image that you have loaded:
#   HAVEN_TOKEN=… VERSION=… docker compose -f witness.yaml up -d
services:
  witness:
    image: localhost/haven:${VERSION}
    hostname: w1 # the witness's name in the cluster, which must not change
    environment:
      HAVEN_JOIN: --witness 10.0.0.11
      HAVEN_TOKEN: ${HAVEN_TOKEN:-} # needed only for the first start
    volumes: ["witness:/data"]
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped
    healthcheck:
      test: [CMD, haven, link]
volumes:
  witness:
