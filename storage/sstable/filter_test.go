package sstable

import (
	"testing"

	layout "kvstore/storage/key"
)

func TestFilterTellsPagesOfOneTokenApart(t *testing.T) {
	if keyHash(layout.AppendPage(nil, 7, 1, 1)) == keyHash(layout.AppendPage(nil, 7, 1, 2)) {
		t.Error("two pages have one hash")
	}
}
