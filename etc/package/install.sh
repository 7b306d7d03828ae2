#!/bin/sh
# Installs Haven from this archive, or upgrades it: the same files in the same places as with the
# packages, and no service stops. As root:
#
#	./install.sh            install or upgrade
#	./install.sh remove     stop the daemon, which hands its groups over, and remove the files
#	./install.sh purge      also remove the configuration, the key and the cluster state
set -eu
cd "$(dirname "$0")"
if dpkg-query -W haven >/dev/null 2>&1 || rpm -q haven >/dev/null 2>&1; then
	echo "install.sh: haven is installed as a package: use the package manager, or remove it first" >&2
	exit 1
fi
case ${1:-install} in
install)
	before=
	[ ! -e /usr/sbin/havend ] || before=another
	(cd files && find . -type d -exec sh -c 'for d; do [ -d "/$d" ] || install -d -m 755 "/$d"; done' sh {} + &&
		# Replace each file atomically: the daemon may be started at any moment.
		find . -type f -exec sh -c 'for f; do cp -p "$f" "/$f.new" && chown 0:0 "/$f.new" && mv -f "/$f.new" "/$f"; done' sh {} +)
	# Under SELinux a new file has the label of its directory, and the daemon would start in another domain.
	! command -v restorecon >/dev/null || restorecon /usr/sbin/havend
	sh package/installed configure "$before"
	;;
remove | purge)
	[ ! -e /usr/sbin/havend ] || sh package/removing remove
	(cd files && find . -type f -exec sh -c 'for f; do rm -f "/$f"; done' sh {} +)
	rm -rf /usr/share/doc/haven
	sh package/removed "$1"
	;;
*)
	sed -n '2,/^set/s/^# \{0,1\}//p' install.sh >&2
	exit 64
	;;
esac
