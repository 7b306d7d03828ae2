package diag

import (
	"reflect"
	"sync"
)

// Hide returns a copy of a value in which every Output is empty. The copy shares the parts that cannot contain any.
// Unexported fields are left as they are.
func Hide[T any](value T) T {
	hide(reflect.ValueOf(&value).Elem())
	return value
}

// hide changes v in place. Memory that v shares is copied first.
func hide(v reflect.Value) {
	if !v.CanSet() || !mayHaveOutput(v.Type()) || v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetZero()
	case reflect.Struct:
		count := v.NumField() // Fields also describes each field, which takes most of the time
		for i := range count {
			hide(v.Field(i))
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Len() > 0 {
			v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		}
		for i := range v.Len() {
			hide(v.Index(i))
		}
	case reflect.Map:
		m := reflect.MakeMap(v.Type())
		for key, element := range v.Seq2() {
			m.SetMapIndex(key, hiddenCopy(element))
		}
		v.Set(m)
	case reflect.Pointer:
		v.Set(hiddenCopy(v.Elem()).Addr())
	case reflect.Interface:
		v.Set(hiddenCopy(v.Elem()))
	}
}

func hiddenCopy(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	hide(c)
	return c
}

// typesWithOutput caches mayHaveOutput, since the coordinator filters each view that it sends to a witness.
var typesWithOutput sync.Map

func mayHaveOutput(t reflect.Type) bool {
	known, ok := typesWithOutput.Load(t)
	if !ok {
		known = reachesOutput(t, map[reflect.Type]bool{})
		typesWithOutput.Store(t, known)
	}
	return known == true
}

func reachesOutput(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map, reflect.Pointer:
		return reachesOutput(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() && reachesOutput(field.Type, seen) {
				return true
			}
		}
	}
	return t == reflect.TypeFor[Output]() || t.Kind() == reflect.Interface
}
