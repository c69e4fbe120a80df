package restore

import (
	"strings"
	"testing"

	"kvstore/cluster/backup"
)

func TestAPartBecomesOneNodeOnly(t *testing.T) {
	for _, c := range []struct {
		parts, all, set string
		want            string // for shop-0, shop-1 and shop-2: the part, "empty" or "error"
	}{
		{"shop-0", "word", "", "shop-0 error error"},
		{"laptop", "word", "", "error error error"},
		{"laptop", "", "", "laptop laptop laptop"},
		{"shop-0", "word", "shop", "shop-0 empty empty"},
		{"laptop", "word", "shop", "laptop empty empty"},
		{"shop-1", "word", "shop", "error shop-1 empty"},
		{"shop-1 shop-2", "word", "shop", "empty shop-1 shop-2"},
		{"shop-a shop-b", "word", "shop", "error error error"},
		{"shop-0", "word", "other", "shop-0 error error"},
	} {
		var source backup.Source
		for name := range strings.FieldsSeq(c.parts) {
			source.Parts = append(source.Parts, &backup.Manifest{Node: name})
		}
		var got []string
		for _, node := range []string{"shop-0", "shop-1", "shop-2"} {
			switch part, err := (&Options{All: c.all, StatefulSet: c.set}).choosePart(source, node); {
			case err != nil:
				got = append(got, "error")
			case part == nil:
				got = append(got, "empty")
			default:
				got = append(got, part.Node)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
