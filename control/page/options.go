package page

import (
	"net/url"
	"strings"
	"time"
)

// options holds a reader's display options. They are in the URL's query, so they survive a refresh.
type options struct {
	Still bool // no refresh
	All   bool // no list is cut short
	Span  span
}

// span is a length of the timeline.
type span struct {
	Key, Name string
	length    time.Duration // 0: the shortest span that shows the last change
}

// spans are all that a reader can choose, which bounds the cache. The first is the default.
var spans = []span{
	{"", "Auto", 0},
	{"10m", "10 min", 10 * time.Minute},
	{"1h", "1 hour", time.Hour},
	{"24h", "24 hours", day},
	{"7d", "7 days", 7 * day},
}

const day = 24 * time.Hour

func parseOptions(query url.Values) options {
	c := options{Still: query.Has("still"), All: query.Has("all"), Span: spans[0]}
	for _, s := range spans {
		if s.Key == query.Get("span") {
			c.Span = s
		}
	}
	return c
}

// Link returns the relative URL of the page with these options.
func (c options) Link() string {
	var words []string
	if c.Span.Key != "" {
		words = append(words, "span="+c.Span.Key)
	}
	if c.All {
		words = append(words, "all")
	}
	if c.Still {
		words = append(words, "still")
	}
	return "?" + strings.Join(words, "&")
}

// Spans returns the same options with each of the spans.
func (c options) Spans() (all []options) {
	for _, s := range spans {
		c.Span = s
		all = append(all, c)
	}
	return all
}

// ToggleStill returns the URL that pauses or resumes the refresh.
func (c options) ToggleStill() string {
	c.Still = !c.Still
	return c.Link()
}

// ToggleAll returns the URL that expands or shortens the lists.
func (c options) ToggleAll() string {
	c.All = !c.All
	return c.Link()
}
