// Package haventoml reads, validates, formats and compares haven.toml.
//
// [Load] and [Parse] return a valid config.Cluster, or every error with its line and a suggested fix.
// Readers of other formats call [Validate] themselves. [Format] writes a configuration, and [Diff] compares two.
// [AddNode], [RewriteNode] and [RemoveNode] edit a file's text and keep its comments. Package editor does that for all
// other settings, with the help of [Describe] and [Changes].
//
// The keys are listed in keys.go and described in docs/reference/configuration.md.
// All functions are safe for concurrent use.
package haventoml
