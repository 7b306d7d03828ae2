package server

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

// withheld stands for a text, or the rest of a text, that only root may read.
const withheld = "…"

// These are the names of the text fields that Redact keeps. It withholds all others, so a new field is
// secret until it is listed here. States and codes have types of their own, and are kept.
var (
	// Names, addresses, digests, and Haven's own advice.
	publicFields = strings.Fields(`After Agent Apart Behind Boot By Check Cluster Command Coordinator Digest
		Director DiskSlow DownReason DuplicateNodes Engine Executor Fallback Fix Flags From Group Home Interface
		Keeps KeptAside Leftovers Local LogID Lost Missing Moved Name Newest NoAddress Node Ordered OrderedBy Others
		Owner Path Peer Pending Primary Protocol Remedy Remote Removed Requires Resource Scheduler SealedWith Server
		Starts State StoppedWith Stops Suspected Takeover Targets Tiebreaker To Unheard Uninspected Unit Unreached
		Version WaitsFor Headline Impact Plural`)
	// Haven's own messages, which may end in a quotation of a program's output.
	headlineFields = strings.Fields(`Never Progress Text What Why Waiting Stranded Trouble`)
)

// Redact returns a deep copy of a response for unprivileged readers. It tells what has happened, but quotes no
// configuration, command or output of a program or server, since no pattern can find every secret in those.
func Redact[T any](answer T) T {
	redactValue(reflect.ValueOf(&answer).Elem(), "")
	return answer
}

// redactValue redacts v in place. v is the named field or a part of it. Memory that v shares is copied first.
func redactValue(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.String:
		if v.Len() > 0 && v.Type() == reflect.TypeFor[string]() {
			v.SetString(redactText(v.String(), field))
		}
	case reflect.Struct:
		redactStruct(v)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Len() > 0 {
			v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		}
		for i := range v.Len() {
			redactValue(v.Index(i), field)
		}
	case reflect.Map:
		if v.Len() > 0 {
			m := reflect.MakeMap(v.Type())
			for key, value := range v.Seq2() {
				m.SetMapIndex(key, redactedCopy(value, field))
			}
			v.Set(m)
		}
	case reflect.Pointer:
		if !v.IsNil() {
			v.Set(redactedCopy(v.Elem(), field).Addr())
		}
	case reflect.Interface:
		if !v.IsNil() {
			v.Set(redactedCopy(v.Elem(), field))
		}
	}
}

func redactedCopy(v reflect.Value, field string) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	redactValue(c, field)
	return c
}

func redactStruct(v reflect.Value) {
	switch r := v.Addr().Interface().(type) {
	case *control.Record:
		text := recordHeadline(r) // needs the fields before they are redacted
		redactFields(v)
		r.Text = text
	case *control.Report:
		redactFields(v)
		r.Public = true
		r.Health = health.Verdict{}.With(r.Status, r.Health.Problems)
	default:
		redactFields(v)
	}
}

// recordHeadline returns the public part of a record's text.
func recordHeadline(r *control.Record) string {
	text := r.Text
	if r.Cause != "" { // it may follow the resource's name directly
		text = strings.ReplaceAll(text, ": "+r.Cause, ": failed")
	}
	subject := r.Group + "/" + r.Resource
	if r.Kind == api.NoticeOrder { // "n2: standby"
		subject = r.Node
	}
	return headline(text, subject+": ")
}

func redactFields(v reflect.Value) {
	for i := range v.NumField() {
		if f := v.Field(i); f.CanSet() && !f.IsZero() {
			redactValue(f, v.Type().Field(i).Name)
		}
	}
}

func redactText(text, field string) string {
	switch {
	case slices.Contains(publicFields, field):
		return text
	case slices.Contains(headlineFields, field):
		return headline(text, "")
	}
	return withheld
}

// subjectPattern matches the subject that some problems begin with.
var subjectPattern = regexp.MustCompile(`^(?:group|director) \S+: `)

// headline returns a message up to its first colon or bracket after the subject. Haven's messages say
// what has happened first, and quote others only after that.
func headline(text, subject string) string {
	if !strings.HasPrefix(text, subject) || subject == "" {
		subject = subjectPattern.FindString(text)
	}
	rest, _, _ := strings.Cut(text[len(subject):], ": ")
	rest, _, _ = strings.Cut(rest, " (")
	if len(subject+rest) < len(text) {
		rest += " " + withheld
	}
	return subject + rest
}

// Headline splits the text of a problem into what has happened and the rest, which is not public.
func Headline(text string) (head, rest string) {
	head = strings.TrimSuffix(headline(text, ""), " "+withheld)
	return head, strings.TrimPrefix(text, head)
}
