// Package scripts is the home of the tools that build, package and demonstrate Haven. Most of them are shell scripts,
// which the Makefiles call.
package scripts
