package recycle

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestBuffersInUseStayApart(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var got, want [16][]byte
	for step := range 2000 {
		i := random.IntN(len(got))
		if !bytes.Equal(got[i], want[i]) {
			t.Fatalf("step %d: buffer %d of %d bytes has changed", step, i, len(want[i]))
		}
		if random.IntN(2) == 0 {
			got[i], want[i] = Release(got[i]), nil
		}
		more := bytes.Repeat([]byte{byte(step)}, 1<<random.IntN(mostShift+1)+random.IntN(3)-1)
		got[i], want[i] = Append(got[i], more), append(want[i], more...)
	}
}

func TestGrowGivesLessThanTwiceTheRoom(t *testing.T) {
	for _, n := range []int{100, least / 2, least/2 + 1, least, least + 1, 50_000, Most, Most + 1} {
		Release(make([]byte, n-1))
		if b := Grow(nil, n); len(b) != 0 || cap(b) < n || cap(b) >= 2*n {
			t.Errorf("%d bytes get the length %d and the capacity %d", n, len(b), cap(b))
		}
	}
}

func TestReleasedBuffersAreUsedAgain(t *testing.T) {
	if n := testing.AllocsPerRun(100, func() { Release(Grow(nil, 50_000)) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
