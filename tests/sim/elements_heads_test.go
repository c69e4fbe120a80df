package sim

import (
	"fmt"

	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// checkHeads checks on every disk that the head of each collection describes its elements.
func (w *World) checkHeads() {
	for _, m := range w.machines {
		if m.out {
			continue
		}
		disk, err := m.contents()
		if err != nil {
			w.fail("available", "%v", err)
			return
		}
		w.metrics["pages"] += uint64(len(disk.pages))
		for name := range disk.objects {
			if err := (storedKey{disk, name}).checkHead(); err != nil {
				w.fail("heads", "key %s on %s: %v", name, m.name(), err)
			}
		}
	}
}

// storedKey is a key on a disk. It implements collection.Pages.
type storedKey struct {
	disk *contents
	name string
}

func (k storedKey) AppendPage(dst []byte, tree, number uint64) ([]byte, error) {
	page := key.AppendPage(nil, uint64(ring.TokenOf(0, []byte(k.name))), tree, number)
	return append(dst, k.disk.pages[string(page)]...), nil
}

func (k storedKey) checkHead() error {
	head, err := decoded(k.disk.objects[k.name])
	if err != nil || !head.Collection.Used {
		return err
	}
	want := head.Collection.Summary
	var c collection.Copy
	c.Open(head, collection.Env{Pages: k})
	var all vclock.Elements
	for next := []byte{}; next != nil; {
		var encoded []byte
		if err := collection.Try(func() { encoded, next = c.Read([]collection.Range{{From: next}}) }); err != nil {
			return err
		}
		part, err := decoded(encoded)
		if err != nil {
			return err
		}
		all = append(all, part.Collection.Elements...)
	}
	if got := all.Summary(); got != want {
		return fmt.Errorf("the elements are %+v, and the head says %+v", got, want)
	}
	return nil
}
