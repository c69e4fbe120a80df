package cli

import (
	"strings"
	"testing"
	"time"

	"kvstore/server/admin"
)

func TestStatusShowsThePaceOfCopies(t *testing.T) {
	var out strings.Builder
	err := writeStatus(&out, admin.NodeList{
		Epoch: 1, Refill: &admin.FillProgress{BytesASecond: 2 << 20, SecondsLeft: 90}, Moves: &admin.Moves{Moving: 4, BytesASecond: 3 << 20, SecondsLeft: 7},
		Counting: &admin.Counting{Done: 3, Slots: 9},
	}, time.Now())
	for _, want := range []string{"MiB a second, about 1m30s left", "MiB a second, about 7s left", "counts its keys: 3 of 9 slots"} {
		if !strings.Contains(out.String(), want) || err != nil {
			t.Errorf("%q is missing (%v):\n%s", want, err, &out)
		}
	}
}
