package api

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// Novelty is something that a later version than PreviousVersion has introduced. An older daemon would ignore it, and its
// cluster state would then differ from that of the other nodes.
type Novelty struct {
	Name  string // for a message, such as `the setting "lifetime"`
	Since ClusterVersion
}

// Novelty returns the newest thing that the request uses, or the zero value. A verb gives its version in
// VerbRules.Since, and a field of the request or of the configuration in the tag `since:"N"`.
func (req *Request) Novelty() Novelty {
	newest := FindNovelty(req)
	verbs := []Verb{req.Verb}
	for _, command := range req.Commands {
		verbs = append(verbs, command.Verb)
	}
	for _, verb := range verbs {
		newest = newer(newest, Novelty{Name: fmt.Sprintf("the command %q", verb), Since: verb.Rules().Since})
	}
	return newest
}

// FindNovelty returns the newest of the fields that are set anywhere in a value and have the tag "since", or the zero
// value.
func FindNovelty(value any) Novelty { return findNovelty(reflect.ValueOf(value)) }

func findNovelty(value reflect.Value) (newest Novelty) {
	switch value.Kind() {
	case reflect.Pointer, reflect.Interface:
		return findNovelty(value.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range value.Seq2() {
			newest = newer(newest, findNovelty(element))
		}
	case reflect.Struct:
		for field, content := range value.Fields() {
			if field.IsExported() && !content.IsZero() {
				newest = newer(newer(newest, noveltyOf(field)), findNovelty(content))
			}
		}
	}
	return newest
}

func noveltyOf(field reflect.StructField) Novelty {
	tag, ok := field.Tag.Lookup("since")
	if !ok {
		return Novelty{}
	}
	since, err := strconv.Atoi(tag)
	if err != nil {
		panic(fmt.Sprintf("api: the tag \"since\" of the field %s is not a number: %v", field.Name, err))
	}
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return Novelty{Name: fmt.Sprintf("the setting %q", cmp.Or(name, field.Name)), Since: ClusterVersion(since)}
}

func newer(a, b Novelty) Novelty {
	if b.Since > a.Since {
		return b
	}
	return a
}
