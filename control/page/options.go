package page

import (
	"net/url"
	"strings"
)

// options holds a reader's display options. They are in the URL's query, so they survive a refresh.
type options struct {
	Still bool // no refresh
	All   bool // no list is cut short
}

func parseOptions(query url.Values) options {
	return options{Still: query.Has("still"), All: query.Has("all")}
}

// query is the inverse of parseOptions.
func (c options) query() string {
	var words []string
	if c.All {
		words = append(words, "all")
	}
	if c.Still {
		words = append(words, "still")
	}
	return strings.Join(words, "&")
}

// toggleStill returns the query that pauses or resumes the refresh.
func (c options) toggleStill() string {
	c.Still = !c.Still
	return c.query()
}

// toggleAll returns the query that expands or shortens the lists.
func (c options) toggleAll() string {
	c.All = !c.All
	return c.query()
}
