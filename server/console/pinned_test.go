package console

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvstore/tests/pinned"
)

// A release may add fields, and must keep the others.
func TestPinnedVitals(t *testing.T) {
	var present []string
	var walk func(path string, of reflect.Type)
	walk = func(path string, of reflect.Type) {
		switch of.Kind() {
		case reflect.Slice, reflect.Map, reflect.Pointer:
			walk(path+"[]", of.Elem())
		case reflect.Struct:
			for field := range of.Fields() {
				if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() {
					walk(path+"."+cmp.Or(name, field.Name), field.Type)
				}
			}
		default:
			present = append(present, path+" "+of.Kind().String()+"\n")
		}
	}
	walk("", reflect.TypeFor[Vitals]())
	for field := range strings.Lines(string(pinned.File(t, "vitals.txt", func() []byte { return []byte(strings.Join(present, "")) }))) {
		if !slices.Contains(present, field) {
			t.Errorf("the field %q is gone", field)
		}
	}
}
