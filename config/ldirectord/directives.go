package ldirectord

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"haven/config"
)

// scope says in which part of the file a directive is allowed.
type scope int

const (
	scopeAny scope = iota
	scopeGlobal
	scopeVirtual
)

// directive is one row of the table below.
type directive struct {
	advice config.Advice
	scope  scope
	note   string // why the directive is ignored, mapped or refused
	fix    string // a suggested correction
	set    func(v *value)
}

// value is the argument of a directive's setter.
type value struct {
	*reader
	*line
	o     *options
	block *block // nil: the whole file
	text  string // without its quotes
}

// options holds the settings of the whole file or of one virtual service. A zero value or nil
// pointer means "not set".
type options struct {
	checkTimeout, negotiateTimeout, interval time.Duration
	checkCount, failureCount                 int
	quiescent, cleanstop, onePacket          *bool
	fallback, fallback6                      *line
	fallbackCommand                          []string
	mail                                     Mail
	repeat                                   *time.Duration

	autoreload, fork bool
	callback         []string
	maintenance      string

	checktype  string
	connects   int // between two negotiations
	service    string
	command    []string
	checkPort  int
	request    *string
	receive    *string
	method     string
	host       string
	login      string
	password   string
	database   string
	secret     string
	scheduler  string
	flags      []string
	persistent time.Duration
	netmask    string
	protocol   string

	at map[string]*line // the line of each directive
}

const (
	mailWhen = "mail is sent if it includes running, but not on start, stop or reload"
	oldName  = "is an obsolete name for two directives; ldirectord refuses it too"
)

// ignored makes a row for a directive without effect. Its value is not checked.
func ignored(s scope, note string) directive {
	return directive{advice: config.Ignored, scope: s, note: note}
}

// directives lists every directive of ldirectord. The reader itself handles virtual and
// virtual6, which open a block.
var directives = map[string]directive{
	"virtual":  {advice: config.Supported, scope: scopeVirtual},
	"virtual6": {advice: config.Supported, scope: scopeVirtual},
	"real":     {advice: config.Supported, scope: scopeVirtual, set: addReal},
	"real6":    {advice: config.Supported, scope: scopeVirtual, set: addReal},

	"checktimeout": {advice: config.Supported,
		set: secondsSetter("use checktimeout = 5", maxTimeout, func(o *options) *time.Duration { return &o.checkTimeout })},
	"negotiatetimeout": {
		advice: config.Supported,
		set:    secondsSetter("use negotiatetimeout = 30", maxTimeout, func(o *options) *time.Duration { return &o.negotiateTimeout }),
	},
	"checkinterval": {
		advice: config.Supported,
		set:    secondsSetter("use checkinterval = 10", maxInterval, func(o *options) *time.Duration { return &o.interval }),
	},
	"failurecount": {
		advice: config.Supported,
		set:    intSetter("use failurecount = 1", 1000, func(o *options) *int { return &o.failureCount }),
	},
	"checkcount": {
		advice: config.Mapped,
		set:    intSetter("use checkcount = 1", 100, func(o *options) *int { return &o.checkCount }),
	},
	"timeout": {advice: config.Refused, note: "timeout " + oldName,
		fix: "use checktimeout = 5 for connect, ping and external checks, negotiatetimeout = 30 for the others"},
	"connecttimeout": {advice: config.Refused, note: "connecttimeout " + oldName,
		fix: "use checktimeout = 5 for connect, ping and external checks, negotiatetimeout = 30 for the others"},

	"quiescent":      {advice: config.Supported, set: boolSetter(func(o *options) **bool { return &o.quiescent })},
	"readdquiescent": ignored(scopeAny, "a server that was removed from the table manually is put back, with the weight its check gives it"),
	"cleanstop":      {advice: config.Supported, set: boolSetter(func(o *options) **bool { return &o.cleanstop })},
	"fallback":       {advice: config.Supported, set: func(v *value) { v.o.fallback = v.line }},
	"fallback6":      {advice: config.Supported, set: func(v *value) { v.o.fallback6 = v.line }},
	"fallbackcommand": {
		advice: config.Supported,
		set:    programSetter("fallbackcommand", func(o *options) *[]string { return &o.fallbackCommand }),
	},

	"autoreload": {
		advice: config.Supported,
		scope:  scopeGlobal,
		set:    func(v *value) { v.o.autoreload, _ = parseYesNo(v) },
	},
	"callback": {
		advice: config.Supported,
		scope:  scopeGlobal,
		set:    programSetter("callback", func(o *options) *[]string { return &o.callback }),
	},
	"maintenancedir": {advice: config.Supported, scope: scopeGlobal, set: setMaintenance},
	"logfile":        ignored(scopeGlobal, "Haven logs to the journal, or to its standard error"),
	"supervised":     ignored(scopeGlobal, "Haven runs no separate process for this file"),
	"fork": {advice: config.Ignored, scope: scopeGlobal,
		note: "all servers are always checked concurrently", set: func(v *value) { v.o.fork, _ = parseYesNo(v) }},
	"execute": {advice: config.Mapped, scope: scopeGlobal, set: setExecute},

	"emailalert": {advice: config.Supported, set: setMailTo},
	"emailalertfrom": {
		advice: config.Supported,
		scope:  scopeGlobal,
		set:    mailSetter(func(m *Mail) *string { return &m.From }),
	},
	"emailalertfreq":   {advice: config.Supported, set: setRepeat},
	"emailalertstatus": {advice: config.Mapped, note: mailWhen, set: setMailOn},
	"smtp":             {advice: config.Supported, set: mailSetter(func(m *Mail) *string { return &m.SMTP })},
	"servicename":      ignored(scopeVirtual, "it was only used in the text of emails"),
	"comment":          ignored(scopeVirtual, "it was only used in the text of emails"),
	"monitorfile":      ignored(scopeVirtual, "individual checks are not logged: the journal records changes, and haven ipvs status shows the current state"),

	"checktype": {advice: config.Supported, scope: scopeVirtual, set: setChecktype},
	"service":   {advice: config.Supported, scope: scopeVirtual, set: setService},
	"checkcommand": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    programSetter("checkcommand", func(o *options) *[]string { return &o.command }),
	},
	"checkport": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    intSetter("use checkport = 80", 65535, func(o *options) *int { return &o.checkPort }),
	},
	"request": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.request = &v.text },
	},
	"receive": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.receive = &v.text },
	},
	"httpmethod":  {advice: config.Supported, scope: scopeVirtual, set: setMethod},
	"virtualhost": {advice: config.Supported, scope: scopeVirtual, set: setHost},
	"login": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.login = v.text },
	},
	"passwd": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.password = v.text },
	},
	"database": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.database = v.text },
	},
	"secret": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    func(v *value) { v.o.secret = v.text },
	},
	"load":       ignored(scopeVirtual, "ldirectord reads it and never uses it"),
	"scheduler":  {advice: config.Supported, scope: scopeVirtual, set: setScheduler},
	"schedflags": {advice: config.Supported, scope: scopeVirtual, set: setFlags},
	"persistent": {advice: config.Supported, scope: scopeVirtual,
		set: secondsSetter("use persistent = 600", maxPersistence, func(o *options) *time.Duration { return &o.persistent })},
	"netmask":  {advice: config.Supported, scope: scopeVirtual, set: func(v *value) { v.o.netmask = v.text }},
	"protocol": {advice: config.Supported, scope: scopeVirtual, set: setProtocol},
	"ops": {
		advice: config.Supported,
		scope:  scopeVirtual,
		set:    boolSetter(func(o *options) **bool { return &o.onePacket }),
	},
}

// applyDirective applies a line to its virtual service, or to the whole file if to is nil.
func (r *reader) applyDirective(o *options, l *line, to *block) {
	d, known := directives[l.key]
	switch {
	case !known:
		r.reportUnknown(l)
		return
	case to != nil && d.scope == scopeGlobal:
		r.fail(l.place, fmt.Sprintf("%s is a global directive and is not allowed in a virtual service", l.key),
			"put it in the first column, above the first virtual=")
		return
	case to == nil && d.scope == scopeVirtual:
		r.fail(l.place, fmt.Sprintf("%s belongs to a virtual service, but there is no virtual= above it", l.key),
			fmt.Sprintf("add virtual=ADDRESS:PORT in the first column, and %s= below it, indented by four spaces", l.key))
		return
	case d.advice == config.Refused:
		r.fail(l.place, d.note, d.fix)
		return
	}

	v := &value{reader: r, line: l, o: o, block: to}
	if !v.parse(d) {
		return
	}
	if o.at == nil {
		o.at = map[string]*line{}
	}
	if before := o.at[l.key]; before != nil && !strings.HasPrefix(l.key, "real") {
		r.warn(l.place, fmt.Sprintf("%s is already in line %d; this line overrides it", l.key, before.number),
			"remove one of the two")
	}
	o.at[l.key] = l
	if d.advice == config.Ignored {
		r.warnIgnored(l.place, fmt.Sprintf("%s has no effect: %s", l.key, d.note))
	}
	if d.set != nil {
		d.set(v)
	}
}

// parse sets v.text from the line, and reports whether the value is well-formed.
func (v *value) parse(d directive) bool {
	r, l := v.reader, v.line
	switch {
	case !l.hasEquals && l.key == "supervised": // the only directive that needs no value
		v.text = "yes"
	case !l.hasEquals:
		r.fail(l.place, l.key+" has no =", "use "+l.key+" = VALUE")
		return false
	case l.value == "":
		r.fail(l.place, l.key+" has no value", cmp.Or(d.fix, "add a value, or remove the line"))
		return false
	case strings.HasPrefix(l.key, "real"), strings.HasPrefix(l.key, "fallback") && l.key != "fallbackcommand":
		v.text = l.value // has quotes and spaces of its own
	default:
		text, ok := unquote(l.value)
		if !ok {
			r.fail(l.place, fmt.Sprintf("the quotes of %s do not enclose its whole value", l.key),
				fmt.Sprintf(`use %s = "…"`, l.key))
			return false
		}
		v.text = text
		v.warnUnquoted()
	}
	return true
}

// warnUnquoted warns about a value without double quotes that is probably not read as it was meant.
func (v *value) warnUnquoted() {
	fix := fmt.Sprintf(`use %s = "…"`, v.key)
	switch {
	case isEnclosed(v.value, "'"):
		v.warn(v.place, fmt.Sprintf("the single quotes are part of the value of %s", v.key), fix)
	case v.hasCutWord && !isEnclosed(v.value, `"`) && slices.Contains([]string{"passwd", "secret", "request", "receive"}, v.key):
		v.warn(v.place, fmt.Sprintf("the value of %s ends at the #, which begins a comment", v.key), fix)
	}
}

// reportUnknown reports an unknown directive and suggests a similar one.
func (r *reader) reportUnknown(l *line) {
	fix := "see /usr/share/doc/haven/reference/compatibility.md for the directives, or comment the line out with #"
	word, rest := l.key, ""
	if i := strings.IndexAny(word, " \t"); i > 0 {
		word, rest = word[:i], strings.TrimSpace(word[i:])
	}
	if near := config.Nearest(word, slices.Sorted(maps.Keys(directives))); near != "" {
		fix = "use " + near + " = …"
		if !l.hasEquals && near != "passwd" && near != "secret" {
			fix = truncate("use " + near + " = " + rest)
		}
	}
	what := fmt.Sprintf("%q is not a directive of ldirectord.cf", word)
	if word != l.key && directives[word].advice != "" {
		what = word + " has no ="
	}
	if l.key == "" {
		what = "there is no directive before the ="
	}
	r.fail(l.place, what, fix)
}

// unquote strips the quotes, also the typographic ones that a web page puts in their place. As in ldirectord there are
// no escapes: the value ends at the last quote of the line.
func unquote(s string) (string, bool) {
	if isEnclosed(s, `"“”„″`) {
		characters := []rune(s)
		return string(characters[1 : len(characters)-1]), true
	}
	return s, !strings.Contains(s, `"`)
}

// isEnclosed reports whether a text begins with one of these quotes, and ends with another.
func isEnclosed(s, quotes string) bool {
	first, size := utf8.DecodeRuneInString(s)
	last, _ := utf8.DecodeLastRuneInString(s[size:])
	return strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last)
}

var leadingDigits = regexp.MustCompile(`[0-9]+`)

// number parses a number from 1 to limit. ldirectord used the first digits anywhere in the value.
func (v *value) number(limit int, what string) (int, bool) {
	n, err := strconv.Atoi(v.text)
	plain := err == nil && !strings.ContainsAny(v.text, "+-")
	switch digits := leadingDigits.FindString(v.text); {
	case plain && n >= 1 && n <= limit:
		return n, true
	case plain || digits == "":
		v.fail(v.place, fmt.Sprintf("%s = %s is not a valid number", v.key, v.text), fmt.Sprintf("%s from 1 to %d", what, limit))
	default:
		v.fail(v.place, fmt.Sprintf("%s = %s is not a number; ldirectord took its first digits", v.key, v.text),
			fmt.Sprintf("use %s = %s, if that is intended", v.key, digits))
	}
	return 0, false
}

// Upper limits in seconds, the same as in haven.toml.
const (
	maxTimeout     = 600
	maxInterval    = 24 * 3600
	maxPersistence = 31 * 24 * 3600
	maxRepeat      = 365 * 24 * 3600
)

func secondsSetter(fix string, limit int, field func(*options) *time.Duration) func(*value) {
	return func(v *value) {
		if n, ok := v.number(limit, fix+": whole seconds,"); ok {
			*field(v.o) = time.Duration(n) * time.Second
		}
	}
}

func intSetter(fix string, limit int, field func(*options) *int) func(*value) {
	return func(v *value) {
		if n, ok := v.number(limit, fix+": a number"); ok {
			*field(v.o) = n
		}
	}
}

// parseYesNo reads yes or no.
func parseYesNo(v *value) (yes, ok bool) {
	yes = strings.EqualFold(v.text, "yes")
	if !yes && !strings.EqualFold(v.text, "no") {
		v.fail(v.place, fmt.Sprintf("%s = %s is neither yes nor no", v.key, v.text), "use "+v.key+" = yes or no")
		return false, false
	}
	return yes, true
}

func boolSetter(field func(*options) **bool) func(*value) {
	return func(v *value) {
		if yes, ok := parseYesNo(v); ok {
			*field(v.o) = &yes
		}
	}
}

// envCommand is the command that finds a program in PATH.
const envCommand = "/usr/bin/env"

// programSetter returns a setter for a program and its arguments.
func programSetter(name string, field func(*options) *[]string) func(*value) {
	return func(v *value) {
		words := strings.Fields(v.text)
		if len(words) == 0 {
			v.fail(v.place, name+" specifies no command", "use "+name+` = "/path/of/the/program"`)
			return
		}
		if !path.IsAbs(words[0]) {
			v.warn(v.place, fmt.Sprintf("%s: %s is not an absolute path: it is searched in the daemon's PATH",
				name, words[0]),
				fmt.Sprintf("use %s = /path/of/%s", name, path.Base(words[0])))
			words = append([]string{envCommand}, words...)
		}
		*field(v.o) = words
	}
}

func setExecute(v *value) {
	words := strings.Fields(v.text)
	if len(words) == 0 {
		v.fail(v.place, "execute specifies no file", "remove the line")
		return
	}
	v.warn(v.place, fmt.Sprintf("execute started another ldirectord for %s, which Haven does not do: the services of that file are missing", v.text),
		fmt.Sprintf("add ldirectord::%s to the group's line", words[0]))
}

func setMaintenance(v *value) {
	if !path.IsAbs(v.text) {
		v.fail(v.place, fmt.Sprintf("maintenancedir: %s is not an absolute path", v.text),
			"use maintenancedir = /etc/ha.d/maintenance")
		return
	}
	v.o.maintenance = path.Clean(v.text)
}

func mailSetter(field func(*Mail) *string) func(*value) {
	return func(v *value) { *field(&v.o.mail) = v.text }
}

func setMailTo(v *value) {
	for _, a := range strings.FieldsFunc(v.text, func(c rune) bool { return c == ',' || c == ' ' || c == '\t' }) {
		if at := strings.LastIndexByte(a, '@'); at == 0 || at == len(a)-1 {
			v.fail(v.place, fmt.Sprintf("emailalert: %q is not a valid email address", a),
				"use emailalert = ops@example.org, admin@example.org")
			return
		}
		v.o.mail.To = append(v.o.mail.To, a)
	}
}

func setRepeat(v *value) {
	var d time.Duration
	if v.text != "0" {
		n, ok := v.number(maxRepeat, "use emailalertfreq = 3600: whole seconds, 0 for a single email, or")
		if !ok {
			return
		}
		d = time.Duration(n) * time.Second
	}
	v.o.repeat = &d
}

var mailStates = []string{"starting", "running", "stopping", "reloading"}

func setMailOn(v *value) {
	on := []string{}
	for w := range strings.SplitSeq(strings.ReplaceAll(v.text, " ", ""), ",") {
		switch {
		case w == "all":
			on = slices.Clone(mailStates)
		case w == "none":
			on = []string{}
		case slices.Contains(mailStates, w):
			if !slices.Contains(on, w) {
				on = append(on, w)
			}
		default:
			v.fail(v.place, fmt.Sprintf("emailalertstatus: %q is not a state", w),
				"use all, none, or some of starting, running, stopping, reloading separated by commas")
			return
		}
	}
	v.o.mail.On = on
}

var checktypes = []string{"connect", "negotiate", "ping", "external", "external-perl", "on", "off"}

// setChecktype reads the kind of check. A number is the count of connects before each negotiation.
func setChecktype(v *value) {
	if slices.Contains(checktypes, v.text) {
		v.o.checktype = v.text
		v.o.connects = 0
		return
	}
	if leadingDigits.MatchString(v.text) {
		if n, ok := v.number(1000, "use checktype = 3, connects between two negotiations, a number"); ok {
			v.o.checktype = "negotiate"
			v.o.connects = n
		}
		return
	}
	v.fail(v.place, fmt.Sprintf("checktype = %s is not a valid check type", v.text),
		"use connect, negotiate, ping, external, external-perl, on, off, or a number of connects between two negotiations")
}

func setService(v *value) {
	if _, ok := services[v.text]; !ok {
		names := slices.Sorted(maps.Keys(services))
		v.fail(v.place, fmt.Sprintf("service = %s is not a known service", v.text), "use one of "+strings.Join(names, ", "))
		return
	}
	v.o.service = v.text
}

func setMethod(v *value) {
	m := strings.ToUpper(v.text)
	if m != "GET" && m != "HEAD" {
		v.fail(v.place, fmt.Sprintf("httpmethod = %s is neither GET nor HEAD", v.text), "use httpmethod = GET")
		return
	}
	v.o.method = m
}

func setHost(v *value) {
	if strings.ContainsAny(v.text, " \t/\"") {
		v.fail(v.place, fmt.Sprintf("virtualhost = %s is not a host name", v.text), "use virtualhost = www.example.com")
		return
	}
	v.o.host = v.text
}

func setScheduler(v *value) {
	if !slices.Contains(config.Schedulers, v.text) {
		v.fail(v.place, fmt.Sprintf("scheduler = %s is not a kernel scheduler", v.text),
			"use one of "+strings.Join(config.Schedulers, ", "))
		return
	}
	v.o.scheduler = v.text
}

// schedulerFlags maps ipvsadm's flag names to Haven's.
var schedulerFlags = map[string]string{
	"sh-fallback": "fallback",
	"sh-port":     "port",
	"mh-fallback": "fallback",
	"mh-port":     "port",
	"flag-1":      "flag-1",
	"flag-2":      "flag-2",
	"flag-3":      "flag-3",
}

func setFlags(v *value) {
	v.o.flags = nil
	for w := range strings.SplitSeq(strings.ReplaceAll(v.text, " ", ""), ",") {
		if schedulerFlags[w] == "" {
			v.fail(v.place, fmt.Sprintf("schedflags: %q is not a scheduler flag", w),
				"use sh-fallback, sh-port, mh-fallback, mh-port, flag-1, flag-2 or flag-3, separated by commas")
			return
		}
		v.o.flags = append(v.o.flags, w)
	}
}

func setProtocol(v *value) {
	switch v.text {
	case "tcp", "udp", "fwm":
		v.o.protocol = v.text
	case "sctp":
		v.fail(v.place, "protocol = sctp is not supported in an ldirectord.cf",
			`use [ipvs.NAME] with virtual = "10.0.0.100:3868/sctp" in haven.toml`)
	default:
		v.fail(v.place, fmt.Sprintf("protocol = %s is none of tcp, udp and fwm", v.text), "use protocol = tcp, or remove it")
	}
}

func addReal(v *value) {
	v.block.reals = append(v.block.reals, *v.line)
}
