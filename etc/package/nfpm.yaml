# What Haven's deb and rpm packages contain. scripts/dist builds them and the archive.
# scripts/package exports the variables.
name: haven
version: ${VERSION}
arch: ${ARCH}
section: admin
maintainer: ${MAINTAINER}
description: |-
  Cluster resource manager for high availability and failover
  Haven provides high availability for small Linux clusters. Each resource group
  (virtual IP, file system, service) runs on one node, and fails over to another
  when that node fails. It is an alternative to Pacemaker, Heartbeat and
  keepalived.
license: Apache-2.0

contents:
  - {src: "${BIN}/havend", dst: /usr/sbin/havend, expand: true, file_info: {mode: 0755}}
  - {src: "${BIN}/haven", dst: /usr/bin/haven, expand: true, file_info: {mode: 0755}}
  - {src: "${MADE}/havend.service", dst: /usr/lib/systemd/system/havend.service, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/havend@.service", dst: /usr/lib/systemd/system/havend@.service, expand: true, file_info: {mode: 0644}}
  # haven.toml is not part of the package: `haven configure apply` writes it.
  - {dst: /etc/haven, type: dir, file_info: {mode: 0755}}

  - {src: etc/package/needrestart.conf, dst: /etc/needrestart/conf.d/haven.conf, type: config|noreplace, file_info: {mode: 0644}}
  - {src: etc/package/firewalld.xml, dst: /usr/lib/firewalld/services/haven.xml, file_info: {mode: 0644}}
  - {src: etc/package/haven.cil, dst: /usr/share/selinux/packages/haven.cil, file_info: {mode: 0644}}
  - {src: etc/package/ufw, dst: /etc/ufw/applications.d/haven, type: config|noreplace, file_info: {mode: 0644}}

  - {src: "${MADE}/haven.8.gz", dst: /usr/share/man/man8/haven.8.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/havend.8.gz", dst: /usr/share/man/man8/havend.8.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/haven.toml.5.gz", dst: /usr/share/man/man5/haven.toml.5.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/haven.bash", dst: /usr/share/bash-completion/completions/haven, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/haven.fish", dst: /usr/share/fish/vendor_completions.d/haven.fish, expand: true, file_info: {mode: 0644}}
  # Debian's zsh uses the first path; other distributions use the second.
  - {src: "${MADE}/haven.zsh", dst: /usr/share/zsh/vendor-completions/_haven, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/haven.zsh", dst: /usr/share/zsh/site-functions/_haven, expand: true, file_info: {mode: 0644}}

  - {src: etc/package/lintian-overrides, dst: /usr/share/lintian/overrides/haven, packager: deb, file_info: {mode: 0644}}
  - {src: "${MADE}/changelog.gz", dst: /usr/share/doc/haven/changelog.gz, packager: deb, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/doc", dst: /usr/share/doc/haven, type: tree, expand: true}

rpm:
  buildhost: localhost
suggests: [mariadb-backup] # for haven database copy
# Dependencies of the package scripts.
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/bin/sh, /usr/sbin/groupadd]

scripts:
  postinstall: etc/package/installed
  preremove: etc/package/removing
  postremove: etc/package/removed
