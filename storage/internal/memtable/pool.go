package memtable

import "sync"

// Pool keeps the pages of freed tables for later ones. A new page from the system costs page faults
// and zeroing, which is several times the cost of clearing a used page. The zero Pool keeps no
// pages. All methods may be called concurrently.
type Pool struct {
	mu       sync.Mutex
	pages    [][]byte // guarded by mu; zeroed, all of one size
	maxPages int      // guarded by mu; the maximum length of pages
}

// NewPool returns a pool for the pages of one table of about size bytes.
func NewPool(size int) *Pool {
	return &Pool{maxPages: size/pageSizeOf(size) + 1}
}

// get returns a zeroed page, or nil if the pool is empty.
func (p *Pool) get() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.pages) - 1
	if last < 0 {
		return nil
	}
	b := p.pages[last]
	p.pages[last] = nil
	p.pages = p.pages[:last]
	return b
}

// put clears an unused page and adds it to the pool. It returns false if the pool is full; the
// page then stays with the caller.
func (p *Pool) put(b []byte) bool {
	p.mu.Lock()
	room := len(p.pages) < p.maxPages
	p.mu.Unlock()
	if !room {
		return false
	}
	clear(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.pages) >= p.maxPages {
		return false
	}
	p.pages = append(p.pages, b)
	return true
}

// Close unmaps all pages. Later calls of give return false.
func (p *Pool) Close() {
	p.mu.Lock()
	pages := p.pages
	p.pages, p.maxPages = nil, 0
	p.mu.Unlock()
	for _, b := range pages {
		unmapPage(b)
	}
}
