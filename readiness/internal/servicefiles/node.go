package servicefiles

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file has what rightly differs between nodes that were installed separately.

// generated matches the secrets and the like that each installation makes for itself, and that cannot be recognized by
// their content.
var generated = strings.Fields(`
	ssl-cert-snakeoil.* localhost.crt localhost.key ssh_host_* dropbear_*_host_key* krb5.keytab dh dh.pem dh[0-9]*.pem *dhparam*
	rndc.key unbound_server.* unbound_control.* nsd_server.* nsd_control.* root.key kea-api-password debian.cnf slapd.d
	/etc/varnish/secret /etc/postfix/*.proto* makedefs.out haven.exports /etc/credstore.encrypted/* *.cred`)

// localLines matches, by the name of a file, its lines that may differ between healthy nodes.
var localLines = map[string]*regexp.Regexp{
	// Postfix's installer writes the name of its host.
	"main.cf": regexp.MustCompile(`(?m)^(myhostname|mydestination)[ \t]*=.*\n([ \t].*\n)*`),
	// Each node maintains the lines for Haven's account by itself.
	"pg_hba.conf": regexp.MustCompile(`(?m)^host(ssl)? replication,(postgres haven\S* \S+ scram-sha-256|all haven all reject.*)\n`),
}

// digest hashes a file without its localLines.
func (s Set) digest(name string, content []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(s.withLocalLines(name, content, nil)))
}

// withLocalLines returns content with the localLines of own in place of content's localLines. A file that the group
// lists by name has no localLines.
func (s Set) withLocalLines(name string, content, own []byte) []byte {
	pattern := localLines[path.Base(name)]
	if pattern == nil || slices.Contains(s.Listed, name) {
		return content
	}
	lines := pattern.FindAll(own, -1)
	content = pattern.ReplaceAllFunc(content, func([]byte) (line []byte) {
		if len(lines) > 0 {
			line, lines = lines[0], lines[1:]
		}
		return line
	})
	return append(slices.Concat(lines...), content...) // the end may lack a newline
}

// wordPattern returns a pattern for any of the words, or nil if words is empty.
func wordPattern(words []string) *regexp.Regexp {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, regexp.QuoteMeta(word))
	}
	pattern, err := regexp.Compile(`\b(?:` + strings.Join(quoted, "|") + `)\b`)
	if err != nil || len(words) == 0 {
		return nil
	}
	pattern.Longest() // n1.example.net rather than n1
	return pattern
}

// namesNode reports whether a text has the name or an address of one of the group's nodes.
func (s Set) namesNode(text []byte) bool {
	mayMatch := slices.ContainsFunc(s.used.NodeWords, func(word string) bool { return bytes.Contains(text, []byte(word)) })
	return mayMatch && s.nodeWords != nil && s.nodeWords.Match(text)
}

// nodeNumber matches a setting that numbers or names the members of a service's own cluster, such as server_id.
var nodeNumber = regexp.MustCompile(`(?mi)^([ \t]*(?:server|node|broker|router|host|instance)[-_.]?(?:uu)?id)\b.*`)

// neutral returns a text with one placeholder for all names, addresses and numbers of the group's nodes.
func (s Set) neutral(text []byte) []byte {
	if len(text) > maxSearched || bytes.IndexByte(text, 0) >= 0 {
		return text
	}
	if s.namesNode(text) {
		text = s.nodeWords.ReplaceAll(text, []byte{0})
	}
	return nodeNumber.ReplaceAll(text, []byte("${1}\x00"))
}

// timestampComment matches a comment line with a time of day, as Ansible and Puppet write when they generate a file.
var timestampComment = regexp.MustCompile(`(?m)^(?:#+|;+|//) .*\d\d:\d\d:\d\d.*\n`)

// withoutTimestamps returns a text with a placeholder for each timestampComment.
func withoutTimestamps(text []byte) []byte {
	if len(text) > maxSearched || bytes.IndexByte(text, 0) >= 0 {
		return text
	}
	return timestampComment.ReplaceAll(text, []byte("#\n"))
}

// withOwnNames returns another node's version of a file, but keeps each line of own that differs from a line of that
// version only in a node's name or address. Otherwise a copy would make this node listen on the other's address.
func (s Set) withOwnNames(content, own []byte) []byte {
	if len(content) > maxSearched || len(own) > maxSearched {
		return content
	}
	ownLines := map[string][][]byte{} // by their neutral form
	for line := range bytes.Lines(own) {
		key := string(s.neutral(line))
		ownLines[key] = append(ownLines[key], line)
	}
	counts := map[string]int{}
	for line := range bytes.Lines(content) {
		counts[string(s.neutral(line))]++
	}

	var merged []byte
	for line := range bytes.Lines(content) {
		// If such a line was added or removed, the lines are a list of nodes, and nobody knows which line corresponds
		// to which.
		if key := string(s.neutral(line)); counts[key] == len(ownLines[key]) {
			line, ownLines[key] = ownLines[key][0], ownLines[key][1:]
			counts[key]--
		}
		merged = append(merged, line...)
	}
	return merged
}

// gainsNodeLine reports whether a text gets a line with the name, address or number of a node.
func (s Set) gainsNodeLine(before, after []byte) bool {
	if bytes.Equal(s.neutral(after), after) {
		return false
	}
	for line := range bytes.Lines(after) {
		if !bytes.Equal(s.neutral(line), line) && !bytes.Contains(before, line) {
			return true
		}
	}
	return false
}

// nodeCredential is the Entry.Neutral of a certificate that was issued for the node that holds the certificate, and of
// its key.
const nodeCredential = "node-credential"

// credentialIn returns the public key of the first certificate or private key in a PEM file (RFC 7468), or "".
// isNodes is true for a certificate that names this node and no other node of the group.
func (s Set) credentialIn(content []byte) (publicKey string, isNodes bool) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			named := slices.DeleteFunc(slices.Clone(s.Nodes), func(node string) bool { return !isIssuedFor(certificate, node) })
			return string(certificate.RawSubjectPublicKeyInfo), slices.Equal(named, []string{s.self})
		}
		if key := publicKeyOf(block); key != "" {
			publicKey = key
		}
	}
	return publicKey, false
}

func isIssuedFor(certificate *x509.Certificate, node string) bool {
	names := slices.Concat(certificate.DNSNames, certificate.Subject.OrganizationalUnit, []string{certificate.Subject.CommonName})
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.EqualFold(shortName(name), shortName(node))
	})
}

// shortName returns a host name without its domain.
func shortName(host string) string {
	name, _, _ := strings.Cut(host, ".")
	return name
}

// publicKeyOf returns the public half of a private key, encoded as in a certificate, or "".
func publicKeyOf(block *pem.Block) string {
	var key any
	var err error
	switch block.Type {
	case "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	}
	signer, ok := key.(crypto.Signer)
	if err != nil || !ok {
		return ""
	}
	encoded, _ := x509.MarshalPKIXPublicKey(signer.Public()) // nothing after an error
	return string(encoded)
}

// markNodeCredentials gives the node's own certificates and their keys the same Neutral on every node.
func (m Manifest) markNodeCredentials() {
	own := map[string]bool{}
	for _, e := range m {
		if e.isNodeCertificate {
			own[e.publicKey] = true
		}
	}
	for name, e := range m {
		if own[e.publicKey] && e.Neutral != "" {
			e.Neutral = nodeCredential
			m[name] = e
		}
	}
}
