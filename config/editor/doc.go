// Package editor reads and changes single settings in the text of a haven.toml, and keeps its comments and layout.
//
// [FindKey] resolves a name as an operator types it. [Set], [Unset], [Add] and [Remove] change one key, [SetGroup] and
// its neighbors a group's line, and [Patch] whatever differs between two configurations. They return the text unchanged
// if the text already has the requested value. They fail for an unknown key, but leave the validation to
// haventoml.Parse: it may take several changes to get from one valid file to the next.
//
// The package knows the keys from haventoml.Describe. All functions are safe for concurrent use.
package editor
