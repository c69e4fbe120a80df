package collection

// A pass is a walk whose visitor keeps no slices, as that of a reply. So the pages of each level can share one buffer.

const (
	// keptByPass is the number of pages in use below which a pass keeps what it reads. A pop needs those pages again.
	keptByPass = 8
	// sampleBytes of pages tell the size of the rest of a pass. The average of the collection would mislead where small
	// elements lie beside large ones.
	sampleBytes = 16 << 10
)

// sample is the beginning of a pass.
type sample struct {
	bytes  int // of the pages that the pass has read from its first leaf on
	living int // elements in them
	most   int // the size of the collection, which bounds the estimate
}

// passing returns a pass over n elements.
func (c *Copy) passing(n int, reverse bool) walk {
	return walk{left: n, reverse: reverse, passes: true, sample: sample{most: c.Bytes()}}
}

// passChild is child for a pass. The page is valid until the pass reaches the next one of its level.
func (g *pager) passChild(parent *page, r reference, w *walk) *page {
	p := g.inMemory(r)
	switch {
	case p != nil:
		return p
	case g.used < keptByPass:
		p = g.child(parent, r)
	default:
		for len(g.passed) < int(parent.level) {
			g.passed = append(g.passed, new(page))
		}
		p = g.passed[parent.level-1]
		*p = page{items: p.items[:0]}
		g.read(p, parent, r)
	}
	if rest, ok := w.sample.add(p, w.left); ok {
		g.Pay(rest) // an attempt that may not read the rest ends now, and not at its limit
	}
	return p
}

// add notes a page that a pass has read with so many elements left. Once in a pass, it returns the bytes still to read.
func (s *sample) add(p *page, left int) (rest int, ok bool) {
	if s.bytes >= sampleBytes || s.living == 0 && p.level > 0 {
		return 0, false
	}
	if s.bytes += len(p.items); p.level == 0 {
		s.living, left = s.living+p.living, left-p.living
	}
	if s.bytes < sampleBytes || left <= 0 {
		return 0, false
	}
	return min(left*(s.bytes/s.living), s.most), true
}
