package sim

import (
	"testing"
	"time"

	"kvstore/cluster/op"
)

func TestCheckFilteredCanFail(t *testing.T) {
	for name, c := range map[string]struct {
		reply     string
		deletedAt time.Duration
		fails     bool
	}{
		"a found item": {"1", 0, false}, "a denied item": {"0", 0, true}, "a later deletion": {"0", time.Hour, false},
	} {
		r := &Result{History: []*Op{
			{Key: "k", Command: "del", Outcome: Acknowledged, Done: c.deletedAt},
			{Key: "k", Command: addToFilter, Value: "a", Outcome: Acknowledged, At: time.Minute, Return: 1},
			{Key: "k", Command: askFilter, Value: "a", Outcome: Acknowledged, Call: 2, Levels: op.Levels{R: op.All}, Reply: Reply{Text: c.reply}},
		}}
		if err := r.CheckFiltered("k"); (err != nil) != c.fails {
			t.Errorf("%s: %v", name, err)
		}
	}
}
