package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Page is a further request of an http or https check. Its fields mean what those of HealthCheck mean.
type Page struct {
	Path   string   `json:"path"`
	Host   string   `json:"host,omitempty"` // empty: the check's
	Status []string `json:"status,omitempty"`
	Digest string   `json:"digest,omitempty"`
	Match  string   `json:"match,omitempty"`
}

// ForPage returns the check that asks for this page alone.
func (c HealthCheck) ForPage(p Page) HealthCheck {
	c.Path = p.Path
	c.Host = cmp.Or(p.Host, c.Host)
	c.Status = p.Status
	c.Digest = p.Digest
	c.Match = p.Match
	c.Expect = ""
	c.Also = nil
	return c
}

var pageKeys = section[Page]{
	textKey("path", func(p *Page) *string { return &p.Path }, "/alive"),
	textKey("host", func(p *Page) *string { return &p.Host }, "www.example.com"),
	listKey("status", func(p *Page) *[]string { return &p.Status }, table.status),
	textKey("digest", func(p *Page) *string { return &p.Digest }, "sha256:…").normalized(strings.ToLower),
	textKey("match", func(p *Page) *string { return &p.Match }, "^[0-9]+$"),
}

func (t table) pages(key string) []Page {
	const example = `also = [{ path = "/shop", status = 200 }]`
	list, ok := t.values[key].([]any)
	if !ok {
		t.failType(key, t.values[key], "a list of tables", example)
	}
	var all []Page
	for i, v := range list {
		member := fmt.Sprintf("[%d]", i)
		values, ok := v.(map[string]any)
		if !ok {
			t.fail(t.at(key, member), fmt.Sprintf("%s has %s where a page belongs", t.name(key), describeValue(v)), example)
			continue
		}
		var p Page
		pageKeys.read(table{reader: t.reader, path: slices.Concat(t.path, []string{key, member}), values: values}, &p)
		all = append(all, p)
	}
	return all
}

func formatPages(pages []Page) string {
	return "[" + joinCommas(mapSlice(pages, func(p Page) string { return pageKeys.write(&p).inline() })) + "]"
}
