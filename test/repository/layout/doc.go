// Package layout has the tests about the whole repository: imports point one way, the picture of
// the packages is true, the numbers of keys and commands stay within their limits, and the files
// and functions that the pages name exist.
//
// They read the source as text, so they run within seconds. Only the count of commands imports haven's tree of them.
package layout
