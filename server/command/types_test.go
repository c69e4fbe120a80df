package command

import (
	"testing"

	"kvstore/cluster/op"
)

// A type of package vclock without a complete row would fail only when a key of it is copied.
func TestEveryTypeHasItsRow(t *testing.T) {
	for kind := op.String; kind == op.String || kind.IsCollection(); kind++ {
		if kind.Seen() != kind {
			continue
		}
		row := typeOf(kind)
		if row.title == "" || row.group == "" || row.category == 0 || row.events == 0 || row.encoding == nil {
			t.Errorf("type %d: %+v", kind, row)
		}
		if kind.IsCollection() != ((row.put != nil || row.load != nil) && (row.readAll != "" || row.dumped != nil) && (row.named || row.valued)) {
			t.Errorf("%s: the row does not say how to copy an element", row.name)
		}
		if findType(func(other valueType) bool { return other.name == row.name || other.dump == row.dump }) != kind {
			t.Errorf("%s shares its name or its dump format", row.name)
		}
	}
}
