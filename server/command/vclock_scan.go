package command

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/resp"
)

// markerReads bounds the reads that one VCLOCK SCAN has under way.
const markerReads = 64

func runVClockScan(ctx context.Context, c *Ctx) {
	o := scanOptions{count: keysCount}
	switch text := o.parse(c.Args[1:]); {
	case text != "":
		c.Error(text)
	case o.typed:
		c.Error(resp.ErrTextSyntax)
	default:
		var page keyspace.Page
		if page, c.Err = c.scan(ctx, keyspace.Query{Cursor: o.cursor, Count: o.count, Pattern: o.pattern, Dead: true}); c.Err != nil {
			return
		}
		if page.Keys, c.Err = c.withoutMarkers(ctx, page.Keys); c.Err == nil {
			c.replyPage(page)
		}
	}
}

// withoutMarkers drops the tombstones that transactions sign; see lineage.Marker. A client may use such a name too, so
// a key stays if it has a value, even behind a deletion.
func (c *Ctx) withoutMarkers(ctx context.Context, keys [][]byte) ([][]byte, error) {
	var reads []*op.Request
	for _, key := range keys {
		if lineage.IsMarker(key) {
			args := [][]byte{[]byte("vclock"), []byte("get"), key}
			reads = append(reads, &op.Request{Op: opVClockGet, DB: c.Session.DB, Proto: 2, Key: key, Args: args, Levels: c.levels(), IsCounted: true})
		}
	}
	isEmpty := map[string]bool{}
	for wave := range slices.Chunk(reads, markerReads) {
		errs := make([]error, len(wave))
		var wg sync.WaitGroup
		for i, r := range wave {
			wg.Go(func() { errs[i] = c.Env.Requests.Do(ctx, r) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return nil, err
		}
		for _, r := range wave {
			isEmpty[string(r.Key)] = bytes.HasPrefix(r.Out, []byte(noVersions))
		}
	}
	return slices.DeleteFunc(keys, func(key []byte) bool { return isEmpty[string(key)] }), nil
}
