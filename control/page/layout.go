package page

import (
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// layout writes a view as HTML. page.css has its classes.
type layout struct {
	document
	*view
}

// renderView returns the whole page.
func renderView(v *view) string {
	l := &layout{view: v}
	l.head()
	l.add(`<body>`)
	l.header()
	l.add(`<main>`)
	l.verdict()
	l.matrix()
	l.add(`<div class="panels">`)
	l.recentEvents()
	l.nodes()
	l.overrides()
	l.add(`</div>`)
	for _, d := range v.Directors {
		l.director(d)
	}
	l.add("</main><script>%s</script></body></html>\n", markup{script})
	return l.html.String()
}

func (l *layout) head() {
	l.add(`<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">`)
	l.add(`<meta name="viewport" content="width=device-width, initial-scale=1">`)
	l.add(`<meta name="color-scheme" content="light dark">`)
	if !l.Choice.Still {
		l.add(`<meta http-equiv="refresh" content="10">`)
	}
	l.add(`<title>%s: %s</title>`, l.Health.Level, l.Cluster)
	l.add(`<link rel="icon" href="data:,"><style>%s</style></head>`, markup{style})
}

// header has the link that pauses the refresh, so that a screen reader reaches the link before the page is loaded
// again.
func (l *layout) header() {
	l.add(`<p class="old" hidden>This page is more than 30 seconds old.`)
	if !l.Choice.Still {
		l.add(` %s may be down; open the page on another node.`, l.Node)
	}
	l.add(`</p><header><p>Haven cluster <b>%s</b>, as seen by %s</p>`, l.Cluster, l.Node)
	l.add(`<p><time datetime="%s">%s, <b>%s</b> %s</time></p>`,
		l.Now.Format(time.RFC3339), l.Now.Format("Mon 2 Jan 2006"), l.Now.Format(time.TimeOnly), l.Now.Format("MST"))
	if l.Choice.Still {
		l.add(`<p>Paused · <a href="?%s">Resume</a></p>`, l.Choice.toggleStill())
	} else {
		l.add(`<p>Refreshed every 10 s · <a href="?%s">Pause</a></p>`, l.Choice.toggleStill())
	}
	l.add(`</header>`)
}

func (l *layout) verdict() {
	l.add(`<section class="verdict %s" aria-label="Health">`, toneOf(l.Health.Level))
	if len(l.Problems.Shown) == 0 {
		l.add(`<div class="problem"><strong class="badge ok">OK</strong> <div><h1>%s</h1></div></div>`, prose(l.Health.Summary))
	}
	heading := pattern(`<h1>%s</h1>`)
	for _, p := range l.Problems.Shown {
		l.problem(p, heading)
		heading = `<h2>%s</h2>`
	}
	for _, p := range l.Health.Acknowledged {
		l.add(`<div class="problem"><strong class="badge">ACK</strong> <div>%s `, p.Headline)
		l.add(`<small>acknowledged by %s: %s`, p.Acknowledgement.By, p.Acknowledgement.Reason)
		l.addOptional(`, until %s`, l.at(p.Acknowledgement.Until))
		l.add(`</small></div></div>`)
	}
	l.addOptional(`<p class="more">%s</p>`, l.more(l.Problems.More, "problem"))
	if l.Public && len(l.Problems.Shown) > 0 {
		l.add(`<p class="more"><small>The output of agents and scripts is hidden here. `)
		l.add(`To see it, run <code>haven status</code> as root.</small></p>`)
	}
	l.add(`</section>`)
}

func (l *layout) problem(p problem.Problem, heading pattern) {
	l.add(`<div class="problem"><strong class="badge %s">%s</strong> <div>`, toneOf(p.Level), p.Level)
	l.add(heading, prose(p.Headline))
	l.addOptional(` <small>since %s</small>`, l.at(p.Since))
	l.addOptional(` <small>next retry at %s</small>`, l.at(p.Retry))
	l.add(`<dl>`)
	l.addOptional(`<dt>cause:</dt><dd>%s</dd>`, prose(p.Cause))
	l.addOptional(`<dt>output:</dt><dd><samp>%s</samp></dd>`, p.Output)
	l.addOptional(`<dt>impact:</dt><dd>%s</dd>`, prose(p.Impact))
	l.addOptional(`<dt class="fix">fix:</dt><dd>%s</dd>`, prose(p.Fix))
	l.add(`</dl></div></div>`)
}

func (l *layout) matrix() {
	l.add(`<section class="matrix" aria-labelledby="groups"><div class="title"><h2 id="groups">Groups</h2></div>`)
	switch {
	case len(l.Rows.Shown) > 0:
		l.groupTable()
	case l.Quorum:
		l.add(`<p class="none">No groups are configured.</p>`)
	default:
		l.add(`<p class="none">No groups are known on this node.</p>`)
	}
	l.add(`</section>`)
}

func (l *layout) groupTable() {
	l.add(`<table aria-label="Groups by nodes"><thead><tr><th scope="col" class="name"><span class="unseen">Group</span></th>`)
	for i, c := range l.Columns {
		l.add(`<th scope="col"><span class="tag node%s">%s</span> %s</th>`, i%colours, c.Name, state(c.Tone, c.Words))
	}
	l.add(`<th scope="col" class="unseen">Checks and history</th></tr></thead><tbody>`)
	for _, r := range l.Rows.Shown {
		l.group(r)
	}
	l.add(`</tbody>`)

	if l.Choice.All {
		l.add(`<tfoot><tr><td class="name"><a href="?%s">Show less</a></td></tr></tfoot>`, l.Choice.toggleAll())
	} else if l.Rows.More > 0 {
		l.add(`<tfoot><tr><td class="name">%s</td>`, l.more(l.Rows.More, "group"))
		for _, c := range l.Columns {
			l.add(`<td>%s running</td>`, c.More)
		}
		l.add(`</tr></tfoot>`)
	}
	l.add(`</table>`)
}

func (l *layout) group(r row) {
	l.add(`<tr><th scope="row" class="name"><b>%s</b> %s`, r.Name, state(r.Tone, r.Words))
	l.addOptional(` <small>%s</small>`, r.Kind)
	l.resources(r.Nowhere)
	l.add(`</th>`)
	for i, c := range r.Cells {
		if c.Owner {
			l.add(`<td class="owner node%s">`, i%colours)
		} else {
			l.add(`<td>`)
		}
		l.resources(c.Resources)
		for _, note := range c.Notes {
			l.add(`<small>%s</small>`, prose(note))
		}
		l.add(`</td>`)
	}
	l.add(`<td class="details">`)
	if r.Details != nil {
		l.details(r.Name, r.Details)
	}
	l.add("</td></tr>\n")
}

func (l *layout) resources(items excerpt[item]) {
	if len(items.Shown) == 0 {
		return
	}
	l.add(`<ul>`)
	for _, it := range items.Shown {
		if it.State == "" {
			l.add(`<li class="is %s">%s <i class="unseen">running</i></li>`, it.Tone, it.Name)
		} else {
			l.add(`<li class="is %s">%s <i>%s</i></li>`, it.Tone, it.Name, it.State)
		}
	}
	if items.More > 0 {
		l.add(`<li><small>and %s more</small></li>`, items.More)
	}
	l.add(`</ul>`)
}

func (l *layout) details(group string, d *details) {
	l.add(`<details id="group-%s"><summary>Details<span class="unseen"> of %s</span></summary>`, group, group)
	l.add(`<div><div><h3>Health checks</h3><ul class="checks">`)
	if len(d.Checks) == 0 {
		l.add(`<li>None configured.</li>`)
	}
	for _, c := range d.Checks {
		l.add(`<li><b>%s</b>%s %s`, c.Name, phrase.On(c.Node), state(c.Tone, c.Words))
		l.addOptional(` <small>since %s</small>`, l.at(c.Since))
		l.addOptional(` <small>%s</small>`, prose(c.Reason))
		l.addOptional(` <samp>%s</samp>`, c.Output)
		l.add(`</li>`)
	}
	l.add(`</ul></div><div><h3>History <small>more: <code>haven history %s</code></small></h3><ol class="log">`, phrase.Shell(group))
	l.events(d.Events)
	l.add(`</ol></div></div></details>`)
}

func (l *layout) recentEvents() {
	l.add(`<section class="events" aria-labelledby="events">`)
	l.add(`<div class="title"><h2 id="events">Recent events</h2> <small>more: <code>haven history</code></small></div>`)
	l.add(`<ol class="log" tabindex="0" aria-label="Events, newest first">`)
	l.events(l.Events)
	l.add(`</ol></section>`)
}

func (l *layout) events(events []event) {
	if len(events) == 0 {
		l.add(`<li>No events recorded.</li>`)
	}
	for _, e := range events {
		l.add(`<li>%s <span>`, l.at(e.Timestamp))
		if e.Kind == api.NoticeResolved {
			l.add(`<strong class="ok">resolved</strong> `)
		} else if e.Level != api.LevelInfo {
			l.add(`<strong class="%s">%s</strong> `, e.Level, e.Level)
		}
		l.add(`%s`, prose(e.Text))
		l.addOptional(` <b>(%s downtime)</b>`, e.Outage)
		l.add("</span></li>\n")
	}
}

func (l *layout) nodes() {
	l.add(`<section aria-labelledby="nodes">`)
	l.add(`<div class="title"><h2 id="nodes">Nodes</h2> <small>and links from %s</small></div>`, l.Node)
	l.add(`<table><thead class="unseen"><tr><th scope="col">Node</th><th scope="col">State</th>`)
	l.add(`<th scope="col">Links and round-trip times</th></tr></thead><tbody>`)
	for _, m := range l.Members {
		l.add(`<tr><th scope="row">%s`, m.Name)
		if m.Witness {
			l.add(` <small>witness</small>`)
		}
		l.add(`</th><td>%s</td><td class="links">`, state(m.Tone, m.Words))
		for _, link := range m.Links {
			l.add(`<span title="link %s, to %s">%s</span> `, link.Link, link.Remote, linkState(link))
		}
		l.add(`</td></tr>`)
	}
	l.add(`</tbody></table></section>`)
}

func linkState(link health.Link) markup {
	switch {
	case !link.Up:
		return state(bad, fill("link %s down", link.Link))
	case link.RTT > 0:
		return state(good, phrase.Duration(link.RTT))
	}
	return state(good, "up")
}

func (l *layout) overrides() {
	if len(l.Overrides.Shown) == 0 {
		return
	}
	l.add(`<section aria-labelledby="ordered"><div class="title"><h2 id="ordered">Operator overrides</h2> `)
	l.add(`%s</div><ul class="orders">`, l.more(l.Overrides.More, "override"))
	for _, o := range l.Overrides.Shown {
		l.add(`<li>%s`, o.Text)
		if o.By != "" {
			l.add(` by %s, %s`, o.By, l.at(o.Timestamp))
		}
		l.add(`%s`, o.Expiry)
		l.addOptional(` <small>undo: <code>%s</code></small>`, o.Undo)
		l.add(`</li>`)
	}
	l.add(`</ul></section>`)
}

func (l *layout) director(d status.Director) {
	l.add(`<section class="director" aria-label="Director %s">`, d.Name)
	l.add(`<div class="title"><h2>Director %s</h2> <small>%s on %s, %s</small></div>`, d.Name, d.Role, l.Node, d.Count())
	if d.Error != "" {
		l.add(`<p class="none">%s <samp>%s</samp></p>`, prose(d.Error), d.Output)
	}
	for _, s := range d.Services {
		l.add(`<table><caption>%s`, s.Virtual)
		if s.QuorumLost {
			l.add(` %s`, state(bad, "quorum lost"))
		}
		if s.FallbackInUse {
			l.add(` %s`, state(bad, "fallback server in use"))
		}
		l.add(`</caption><thead><tr><th scope="col">Server</th><th scope="col">State</th>`)
		l.add(`<th scope="col">Weight</th><th scope="col">Active</th></tr></thead><tbody>`)
		for _, server := range s.Servers {
			l.realServer(server)
		}
		l.add(`</tbody></table>`)
	}
	l.add(`</section>`)
}

func (l *layout) realServer(s status.Server) {
	t := neutral
	if s.State == status.ServerDown {
		t = bad
	} else if s.State == status.ServerUp && s.Override == "" {
		t = good
	}
	words := fill("%s", s.State)
	if s.Override != "" {
		words = fill("%s, %s by %s", s.State, s.Override, s.OverrideBy)
	}

	l.add(`<tr><th scope="row">%s</th><td>%s`, s.Address, state(t, words))
	l.addOptional(` <small>%s</small>`, prose(s.Reason))
	l.addOptional(` <samp>%s</samp>`, s.Output)
	if s.InTable {
		l.add(`</td><td>%s</td><td>%s</td></tr>`, s.Weight, s.Active)
	} else {
		l.add(`</td><td>–</td><td>–</td></tr>`)
	}
}

// state returns words with the colour and the sign of a tone.
func state(t tone, words any) markup { return fill(`<span class="is %s">%s</span>`, t, words) }

// more returns the link to the hidden part of a list, or nothing.
func (l *layout) more(hidden int, noun string) markup {
	if hidden == 0 {
		return markup{}
	}
	return fill(`<a href="?%s">and %s</a>`, l.Choice.toggleAll(), phrase.Count(hidden, "more "+noun))
}

// at returns a time in Unix milliseconds, more exactly if it is recent. It returns nothing for 0.
func (l *layout) at(wall int64) markup {
	if wall == 0 {
		return markup{}
	}
	const day = 24 * time.Hour
	t := time.UnixMilli(wall).In(l.Now.Location())
	format := "2 Jan 2006"
	switch ago := l.Now.Sub(t).Abs(); {
	case ago < day && t.Day() == l.Now.Day():
		format = time.TimeOnly
	case ago < 6*day:
		format = "Mon 15:04"
	case ago < 300*day:
		format = "2 Jan 15:04"
	}
	return fill(`<time datetime="%s">%s</time>`, t.Format(time.RFC3339), t.Format(format))
}
