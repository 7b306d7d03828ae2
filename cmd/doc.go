// Package cmd is the home of Haven's two programs: havend, the daemon that runs on every member, and haven, the command
// line. They connect the packages of the other top folders, and no other part of the product imports them.
package cmd
