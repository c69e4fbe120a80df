package collection

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"

	"kvstore/cluster/vclock"
)

// longCollections calls test with 400 elements of each type. Half of the fields have deadlines, and half of those have passed.
func longCollections(t *testing.T, test func(t *testing.T, c *Copy, reopen func())) {
	const now = 50
	for name, kind := range map[string]vclock.Type{"list": vclock.TypeList, "set": vclock.TypeSet, "hash": vclock.TypeHash, "sorted set": vclock.TypeSortedSet} {
		t.Run(name, func(t *testing.T) {
			s := newStored(t)
			s.run(kind, func(c *Copy) {
				for i := range 400 {
					switch text := fmt.Appendf(nil, "%0300d", i); kind {
					case vclock.TypeList:
						c.Push(false, text)
					case vclock.TypeSet:
						c.Put(text, nil)
					case vclock.TypeHash:
						c.PutUntil(text[290:], text, []int64{0, now - 1, 0, now + 1}[i%4])
					default:
						c.SetScore(text, float64(i%7))
					}
				}
			})
			reopen := func() {
				s.open().SetTime(now)
				s.copy.Select(kind, true)
			}
			reopen()
			test(t, &s.copy, reopen)
		})
	}
}

func textsOf(elements iter.Seq[Element]) (texts []string) {
	for e := range elements {
		texts = append(texts, fmt.Sprintf("%s %s %v %d", e.Name, e.Value, e.Score, e.Deadline))
	}
	return texts
}

func TestPassYieldsWhatRangeDoes(t *testing.T) {
	longCollections(t, func(t *testing.T, c *Copy, reopen func()) {
		for _, r := range [][2]int{{0, 400}, {1, 250}, {170, 3}, {290, 400}} {
			for _, reverse := range []bool{false, true} {
				reopen()
				got := textsOf(c.Pass(r[0], r[1], reverse))
				if want := textsOf(c.Range(r[0], r[1], reverse)); len(got) == 0 || !slices.Equal(got, want) {
					t.Errorf("%d from %d, reverse %v: the %d elements are not the %d of Range", r[1], r[0], reverse, len(got), len(want))
				}
			}
		}
	})
}

func TestPassKeepsFewPages(t *testing.T) {
	longCollections(t, func(t *testing.T, c *Copy, _ func()) {
		for range c.Pass(0, c.Len(), false) {
		}
		if c.used > keptByPass {
			t.Errorf("a pass has kept %d pages", c.used)
		}
	})
}

var errTooLong = errors.New("too long")

// bounded is a Payer that allows so many bytes of pages.
type bounded struct {
	*stored
	read, most int
}

func (b *bounded) AppendPage(dst []byte, tree, number uint64) ([]byte, error) {
	page, _ := b.stored.AppendPage(dst, tree, number)
	b.read += len(page)
	return page, b.Pay(0)
}

func (b *bounded) Pay(bytes int) error {
	if b.read+bytes > b.most {
		return errTooLong
	}
	return nil
}

func TestPassEndsEarlyIfItsRangeIsTooLong(t *testing.T) {
	s := newStored(t)
	s.run(vclock.TypeList, func(c *Copy) {
		for i := range 2400 {
			c.Push(false, make([]byte, []int{1000, 3}[min(i/400, 1)]))
		}
	})
	for name, c := range map[string]struct {
		from, n int
		want    error
	}{
		"large items":                   {0, 300, errTooLong},
		"fewer large items":             {0, 200, nil},
		"small items beside large ones": {400, 2000, nil},
	} {
		pages, list := &bounded{stored: s, most: 256 << 10}, s.open()
		list.Open(&s.o, Env{Pages: pages})
		list.Select(vclock.TypeList, true)
		err := Try(func() { textsOf(list.Pass(c.from, c.n, false)) })
		if err != c.want || err != nil && pages.read > 2*sampleBytes {
			t.Errorf("%s: %v after %d bytes, want %v", name, err, pages.read, c.want)
		}
	}
}
