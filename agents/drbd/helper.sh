withdraw() {
	[ "$(cat "$parameter")" != "$self" ] || printf %s "$previous" >"$parameter"
	undo_all
	rm -f "$ledger" # this ends a handler that is waiting
}

# finish RESOURCE POLICY CODE gives the handler in the file the say that it has under POLICY, and otherwise exits with CODE.
finish() {
	case $2 in
	resource-and-stonith) exec "$previous" fence-peer "$1" ;;
	resource-only)
		"$drbdadm" role "$1" | grep -q ^Primary || exec "$previous" fence-peer "$1"
		"$previous" fence-peer "$1" &
		;;
	esac
	exit "$3"
}

# give_up RESOURCE POLICY lets DRBD continue as the resource's file says. drbdsetup has to wait for a promotion, which may
# be waiting for this program.
give_up() {
	undo "$1" &
	finish "$1" "$2" "$peer_outdated"
}

# ask RESOURCE POLICY PEER OWN asks Haven. OWN is the policy under which the handler in the file runs afterwards.
ask() {
	[ -x "$haven" ] && [ -d "$run_dir" ] || give_up "$1" "$2"
	DRBD_RESOURCE=$1 DRBD_PEER=$3 "$haven" drbd fence-peer --supplied
	code=$?
	case $code in
	"$not_managed") give_up "$1" "$2" ;;
	"$peer_outdated" | "$peer_down" | "$peer_fenced") finish "$1" "$4" $code ;;
	esac
	exit $code
}

case "$1 $2" in
"withdraw ")
	withdraw
	exit
	;;
"fence-peer "*) fence_peer "$2" ;;
esac
exec "$previous" "$@"
