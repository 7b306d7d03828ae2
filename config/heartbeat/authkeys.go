package heartbeat

import (
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// authkeys holds the keys of an authkeys file, 32 bytes each.
type authkeys struct {
	reader
	keys [][]byte // the sending key comes first; none if that is crc
	// cutSecrets has an error for each key whose secret is followed by further words. See CheckSecrets.
	cutSecrets problem.List
}

// Keys reads only authkeys in dir, and returns the cluster's keys, of 32 bytes each. The first is
// used for sending; all are accepted. There are none if the file selects crc, which has no secret.
func Keys(dir string) ([][]byte, error) {
	ak, err := readAuthkeys(dir)
	if err != nil {
		return nil, err
	}
	ak.odd.Annotate(ak.errors)
	return ak.keys, config.LimitProblems(ak.errors).Err()
}

// CheckSecrets returns an error for each key of authkeys in dir whose secret is followed by further words. Only the first
// word is used, as in Heartbeat, and that may be a label such as "MD5(stdin)=", which everybody knows. Keys and Load
// accept such a file, because a cluster that runs with that key must keep it. They also report all other errors.
func CheckSecrets(dir string) problem.List {
	ak, err := readAuthkeys(dir)
	if err != nil {
		return nil
	}
	return ak.cutSecrets.Classify(config.Invalid, problem.Crit)
}

func readAuthkeys(dir string) (*authkeys, error) {
	path, text, err := readFile(dir, "authkeys")
	if err != nil {
		return nil, err
	}
	ak := parseAuthkeys(path, text)
	ak.checkMode(path)
	return ak, nil
}

// keyLine is one key line.
type keyLine struct {
	number         int
	method, secret string
	rest           []string // the words after the secret
	line           int
}

// hasCutSecret reports whether the rest of the line may have been meant as a part of the secret. A comment was not,
// and neither was the "-" that md5sum and sha1sum print after a digest.
func (k keyLine) hasCutSecret() bool {
	return len(k.rest) > 0 && k.rest[0] != "#" && !slices.Equal(k.rest, []string{"-"})
}

// parseAuthkeys parses authkeys. It never panics, and its messages never quote the text.
//
// "auth N" selects the sending key and must precede key N. Of several, the last one followed by
// its key wins. As in Heartbeat, any line that begins with "a" counts as auth. "N method secret"
// is a key. All keys are accepted for receiving, except crc: anyone can forge it.
func parseAuthkeys(file, text string) *authkeys {
	ak := &authkeys{file: file}
	const form = "write auth 1 on one line and 1 sha1 SECRET on the next"
	wanted, chosen := -1, -1
	wantedLine, line := 0, 0
	var secrets []keyLine
	ak.odd.CheckLineEndings(file, text)
	for t := range strings.SplitSeq(text, "\n") {
		line++
		p := problem.Place{File: file, Line: line} // no excerpt: the line may hold a secret
		words := strings.Fields(t)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		ak.odd.Check(p, strings.Join(words[:min(len(words), 3)], " "))
		if words[0][0] == 'a' {
			if n := ak.parseAuth(words[1:], p); n >= 0 {
				wanted, wantedLine = n, line
			}
			continue
		}

		s := keyLine{number: keyNumber(words[0]), line: line}
		if s.number < 0 || len(words) < 2 {
			ak.fail(p, "the line is neither auth nor a key with a number from 0 to 15 and a method", form)
			continue
		}
		s.method = words[1]
		if len(words) > 2 {
			s.secret = words[2]
			s.rest = words[3:]
		}
		isSecret := (s.method == "md5" || s.method == "sha1") && s.secret != ""
		if !isSecret && s.method != "crc" {
			ak.fail(p, fmt.Sprintf("key %d is neither crc, nor md5 or sha1 with a secret", s.number), fmt.Sprintf("use %d sha1 SECRET", s.number))
			continue
		}
		secrets = slices.DeleteFunc(secrets, func(o keyLine) bool { return o.number == s.number })
		secrets = append(secrets, s)
		if s.number == wanted {
			chosen = wanted
		}
	}

	whole := problem.Place{File: file}
	switch {
	case len(ak.errors) > 0:
		return ak
	case wanted < 0:
		ak.fail(whole, "no auth line selects the key to use", form)
		return ak
	case chosen < 0:
		ak.fail(problem.Place{File: file, Line: wantedLine},
			fmt.Sprintf("key %d of the auth line is not found below it", wanted), form+", in this order")
		return ak
	}
	if chosen != wanted {
		ak.warn(problem.Place{File: file, Line: wantedLine},
			fmt.Sprintf("key %d is not found below this line; key %d is used for sending", wanted, chosen), "")
	}
	ak.derive(secrets, chosen)
	return ak
}

// parseAuth returns the number of the key that the arguments of an auth line select, or -1.
func (ak *authkeys) parseAuth(args []string, p problem.Place) int {
	if len(args) == 0 || keyNumber(args[0]) < 0 {
		ak.fail(p, "auth needs the number of a key from 0 to 15", "use auth 1")
		return -1
	}
	if len(args) > 1 && !strings.HasPrefix(args[1], "#") {
		ak.warn(p, "auth selects one key: the words after its number have no effect", "remove them")
	}
	return keyNumber(args[0])
}

// keyNumber parses a key number from 0 to 15. It returns -1 for anything else.
func keyNumber(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > 15 {
		return -1
	}
	return n
}

// derive derives 32-byte keys from the secrets with HKDF-SHA-256 (RFC 5869). Haven uses
// neither md5 nor sha1.
func (ak *authkeys) derive(secrets []keyLine, chosen int) {
	i := slices.IndexFunc(secrets, func(s keyLine) bool { return s.number == chosen })
	secrets = slices.Concat(secrets[i:i+1], secrets[:i], secrets[i+1:])
	for i, s := range secrets {
		p := problem.Place{File: ak.file, Line: s.line}
		if s.method == "crc" && i == 0 {
			ak.warn(p, fmt.Sprintf("key %d is crc, which has no secret: Haven uses its own key file instead of authkeys", s.number),
				"unless the nodes have that file, run haven key generate on one and copy /etc/haven/key to the others")
			return
		}
		if s.method == "crc" {
			continue
		}
		if s.hasCutSecret() {
			ak.cutSecrets = append(ak.cutSecrets, problem.Problem{
				Place:    p,
				Headline: fmt.Sprintf("the secret of key %d is followed by further words: only its first word is used, which may be easy to guess", s.number),
				Fix: "use one word as the secret on all nodes, such as the output of openssl rand -hex 32; " +
					"if Haven is already running, follow the steps in haven status instead",
			})
		}
		key, err := hkdf.Key(sha256.New, []byte(s.secret), []byte("haven heartbeat authkeys"), s.method, 32)
		if err != nil {
			ak.fail(p, fmt.Sprintf("key %d cannot be derived: %v", s.number, err), "")
			return
		}
		if !slices.ContainsFunc(ak.keys, func(k []byte) bool { return slices.Equal(k, key) }) {
			ak.keys = append(ak.keys, key)
		}
	}
}

// checkMode refuses a file that others can read or change.
func (ak *authkeys) checkMode(path string) {
	info, err := os.Stat(path)
	if err != nil {
		ak.fail(problem.Place{File: path}, err.Error(), "")
		return
	}
	if mode := info.Mode().Perm(); mode&0o066 != 0 {
		ak.fail(problem.Place{File: path},
			fmt.Sprintf("insecure permissions %04o on the key file: others could read or change it", mode), "run chmod 600 "+phrase.Shell(path))
	}
}
