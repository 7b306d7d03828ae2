// Package pairs plays the same faults on typical pairs of keepalived machines twice: with keepalived, and with
// havend on what haven convert prints for them. Both must end as the pair's file says.
//
//	make -C test keepalived-pairs PAIR=nopreempt
//
// A file of testdata has sections, each below a line "-- NAME --". All but the last are the files of
// /etc/keepalived, in which {{A|B}} is A on n1 and B on n2, and HAVEN is the path of haven. The last is a table:
//
//	-- faults --
//	fault            | 10.77.1.100 | route 10.99.0.0 | webd
//	n1 boots         | n1          | n1              | n1
//	n1 loses webd    | -           | -               | -
//	with Haven       | n1          | n1              | -    | words of a warning
//
// A row has a fault, and the nodes that have each address, each route and the service afterwards. An address
// behind a pulled cable does not count. A row "with Haven" states a difference from the row above, and quotes
// the warning that announces it. A difference that does not affect the service may quote docs/how-to/migrate.md.
// The service, webd, starts at boot unless a file of the pair has the comment "webd does not start at boot".
//
// vrrp_track_process is not played: the kernel tells only the first network namespace of its processes.
package pairs
