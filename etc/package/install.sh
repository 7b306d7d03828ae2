#!/bin/sh
# Installs or upgrades Haven without a package manager. It puts the same files in the same places as
# the packages do, and stops no service. As root:
#
#	./install.sh            install or upgrade
#	./install.sh remove     stop the daemon, which hands its groups over, and remove the files
#	./install.sh purge      also remove the configuration, the key and the cluster state
set -eu
cd "$(dirname "$0")"
if dpkg-query -W haven >/dev/null 2>&1 || rpm -q haven >/dev/null 2>&1; then
	# That includes a deb that is removed but not purged: a later purge would delete the state of the running cluster.
	echo "install.sh: the package manager has installed Haven on this machine, or still manages its configuration." >&2
	echo "Install or upgrade Haven with a package; make package builds one." >&2
	exit 1
fi
case ${1:-install} in
install)
	sh package/installing
	before=
	[ ! -e /usr/sbin/havend ] || before=another
	(cd files && find . -type d -exec sh -c 'for d; do [ -d "/$d" ] || install -d -m 755 "/$d"; done' sh {} + &&
		# Replace each file atomically: the daemon may be started at any moment.
		find . -type f -exec sh -c 'for f; do cp -p "$f" "/$f.new" && chown 0:0 "/$f.new" && mv -f "/$f.new" "/$f"; done' sh {} +)
	# Under SELinux a new file has the label of its directory, and the daemon would start in another domain.
	! command -v restorecon >/dev/null || restorecon /usr/sbin/havend
	sh package/installed configure "$before"
	echo "Installed $(/usr/bin/haven --version)."
	[ -n "$before" ] || echo "Nothing has been started. To create a cluster, see /usr/share/doc/haven/start/first-cluster.md"
	;;
remove | purge)
	[ ! -e /usr/sbin/havend ] || sh package/removing remove
	(cd files && find . -type f -exec sh -c 'for f; do rm -f "/$f"; done' sh {} +)
	rm -rf /usr/share/doc/haven
	sh package/removed "$1"
	echo "Haven has been removed."
	[ "$1" = purge ] || echo "The configuration and the key remain in /etc/haven, and the cluster state in /var/lib/haven."
	;;
*)
	sed -n '2,/^set/s/^# \{0,1\}//p' install.sh >&2
	exit 64
	;;
esac
