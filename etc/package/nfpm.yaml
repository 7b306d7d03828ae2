# What Haven's deb and rpm packages contain. scripts/stage makes the files, and scripts/package exports the variables.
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
  - {src: "${MADE}/files/usr/sbin/havend", dst: /usr/sbin/havend, expand: true}
  - {src: "${MADE}/files/usr/bin/haven", dst: /usr/bin/haven, expand: true}
  - {src: "${MADE}/files/usr/lib/systemd/system/havend.service", dst: /usr/lib/systemd/system/havend.service, expand: true}
  - {src: "${MADE}/files/usr/lib/systemd/system/havend@.service", dst: /usr/lib/systemd/system/havend@.service, expand: true}
  # haven.toml is not part of the package: `haven configure apply` writes it.
  - {dst: /etc/haven, type: dir, file_info: {mode: 0755}}

  - {src: "${MADE}/files/etc/needrestart/conf.d/haven.conf", dst: /etc/needrestart/conf.d/haven.conf, expand: true, type: config|noreplace}
  - {src: "${MADE}/files/usr/lib/firewalld/services/haven.xml", dst: /usr/lib/firewalld/services/haven.xml, expand: true}
  - {src: "${MADE}/files/usr/share/selinux/packages/haven.cil", dst: /usr/share/selinux/packages/haven.cil, expand: true}
  - {src: "${MADE}/files/etc/ufw/applications.d/haven", dst: /etc/ufw/applications.d/haven, expand: true, type: config|noreplace}

  - {src: "${MADE}/files/usr/share/man/man8/haven.8.gz", dst: /usr/share/man/man8/haven.8.gz, expand: true}
  - {src: "${MADE}/files/usr/share/man/man8/havend.8.gz", dst: /usr/share/man/man8/havend.8.gz, expand: true}
  - {src: "${MADE}/files/usr/share/man/man5/haven.toml.5.gz", dst: /usr/share/man/man5/haven.toml.5.gz, expand: true}
  - {src: "${MADE}/files/usr/share/bash-completion/completions/haven", dst: /usr/share/bash-completion/completions/haven, expand: true}
  - {src: "${MADE}/files/usr/share/fish/vendor_completions.d/haven.fish", dst: /usr/share/fish/vendor_completions.d/haven.fish, expand: true}
  - {src: "${MADE}/files/usr/share/zsh/vendor-completions/_haven", dst: /usr/share/zsh/vendor-completions/_haven, expand: true}
  - {src: "${MADE}/files/usr/share/zsh/site-functions/_haven", dst: /usr/share/zsh/site-functions/_haven, expand: true}

  - {src: etc/package/lintian-overrides, dst: /usr/share/lintian/overrides/haven, packager: deb, file_info: {mode: 0644}}
  - {src: "${MADE}/changelog.gz", dst: /usr/share/doc/haven/changelog.gz, packager: deb, expand: true, file_info: {mode: 0644}}
  - {src: "${MADE}/files/usr/share/doc/haven", dst: /usr/share/doc/haven, expand: true, type: tree}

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
  preinstall: etc/package/installing
  postinstall: etc/package/installed
  preremove: etc/package/removing
  postremove: etc/package/removed
