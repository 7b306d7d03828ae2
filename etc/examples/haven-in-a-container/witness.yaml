# A witness. With the token of `haven invite --witness` and the version that you have loaded:
#   HAVEN_TOKEN=… VERSION=… docker compose -f witness.yaml up -d
services:
  witness:
    image: localhost/haven:${VERSION}
    hostname: w1 # its name in the cluster; it must not change
    environment:
      HAVEN_JOIN: --witness 10.0.0.11
      HAVEN_TOKEN: ${HAVEN_TOKEN:-} # for the first start only
    volumes: ["witness:/data"]
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped
    healthcheck:
      test: [CMD, haven, link]
volumes:
  witness:
