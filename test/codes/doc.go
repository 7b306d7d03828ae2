// Package codes generates the table of docs/reference/problems.md from the codes that haven and havend declare:
//
//	go test ./test/codes -update
package codes
