package lua

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"
)

// pair is two engines whose connection can be cut.
type pair struct {
	a, b *Engine
	cut  bool
}

func newPair() *pair {
	p := &pair{}
	link := func(to **Engine) Peers {
		return func(ctx context.Context, request []byte) iter.Seq[[]byte] {
			return func(yield func([]byte) bool) {
				if !p.cut {
					answer, _ := (*to).Serve(ctx, request)
					yield(answer)
				}
			}
		}
	}
	p.a, p.b = NewEngine(Options{Peers: link(&p.b)}), NewEngine(Options{Peers: link(&p.a)})
	return p
}

func load(t *testing.T, e *Engine, text string) Digest {
	t.Helper()
	script, err := e.Load(t.Context(), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return script.Digest
}

func TestNodeCatchesUp(t *testing.T) {
	p := newPair()
	flushed := load(t, p.a, "return 1")
	if p.b.Cached(flushed) == nil {
		t.Fatal("the loaded script did not reach the other node")
	}
	p.cut = true
	p.a.Flush(t.Context())
	missed := load(t, p.a, "return 2")
	if p.cut = false; p.a.Fetch(t.Context(), flushed) != nil {
		t.Error("a flushed script came back")
	}
	for _, e := range []*Engine{p.b, p.a} {
		for request := range e.Greet() {
			e.tell(t.Context(), request)
		}
	}
	for i, e := range []*Engine{p.a, p.b} {
		if e.Cached(flushed) != nil || e.Cached(missed) == nil {
			t.Errorf("node %d has the flushed script %v and the later one %v", i, e.Cached(flushed), e.Cached(missed))
		}
	}
}

func TestFlushWithClockSkew(t *testing.T) {
	p := newPair()
	p.b.cache.latest = uint64(time.Now().Add(time.Hour).UnixNano())
	expect(t, p.b, "return 1", ":1\r\n")
	if p.a.Flush(t.Context()); p.b.Stats().Cached != 0 {
		t.Error("a script of the node whose clock is ahead has survived the flush")
	}
	if p.b.Cached(load(t, p.a, "return 2")) == nil {
		t.Error("a script after the flush is missing")
	}
}

func TestCacheIsBounded(t *testing.T) {
	const limit = 20_000
	e := NewEngine(Options{})
	e.SetLimits(Limits{Time: time.Hour, Memory: testMemory, Cache: limit})
	loaded, popular := load(t, e, "return 'loaded'"), DigestOf([]byte("return 0"))
	for i := range 200 {
		expect(t, e, fmt.Sprint("return ", i), fmt.Sprintf(":%d\r\n", i))
		if e.Cached(popular) == nil {
			t.Fatalf("script %d has evicted one that is in use", i)
		}
	}
	if e.Cached(loaded) == nil {
		t.Error("scripts of EVAL have evicted a loaded one")
	}
	for i := range 200 {
		load(t, e, fmt.Sprint("return -", i))
	}
	if s := e.Stats(); s.CacheBytes > limit || s.Cached+s.Evicted != 401 {
		t.Errorf("%+v", s)
	}
	expect(t, e, strings.Repeat("type(1) ", 1000), "-ERR Error compiling script (new function): "+errTooLarge.Error()+"\r\n")
}

func TestMalformedRequests(t *testing.T) {
	for _, request := range []string{"", "\x00", "\x01short", "\x02short", "\x03short", "\x04short"} {
		if _, err := limitedEngine().Serve(t.Context(), []byte(request)); err != errMalformed {
			t.Errorf("%q: %v", request, err)
		}
	}
}
