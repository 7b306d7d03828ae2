// Package internal is the home of libraries that know nothing of clusters: processes, netlink, files, disks, clocks and
// text. They import no other top folder.
package internal
