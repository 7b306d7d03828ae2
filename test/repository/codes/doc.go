// Package codes generates docs/reference/problems.md from introduction.txt and from the codes that haven and havend
// declare:
//
//	go test ./test/repository/codes -update
package codes
