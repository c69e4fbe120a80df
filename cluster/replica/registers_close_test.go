package replica

import (
	"errors"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

func TestClosedRegistersTakeOnlyComparedRecords(t *testing.T) {
	r := New(newDisk(), Options{Workers: 1})
	defer r.Close()
	strict, compared, sloppy := named("strict", 1), named("compared", 2), Key{Token: 3, DB: key.Sloppy, Name: []byte("sloppy")}
	r.PassRing(7)
	r.CloseRegisters(7, ring.ByLogs)
	r.CloseRegisters(5, ring.ByLogs) // of an earlier attempt
	if err := apply(t, r, strict, 1, "x"); !errors.Is(err, ErrRegistersClosed) || value(r, strict) != "" {
		t.Errorf("a strict write: %v", err)
	}
	if err := apply(t, r, sloppy, 1, "x"); err != nil {
		t.Errorf("a sloppy write: %v", err)
	}
	o := siblings(t, 10)
	err := r.Repair([]Record{{Key: key.AppendUser(nil, uint64(compared.Token), 0, compared.Name), Value: o.Append(nil)}}, 0)
	if record, _ := r.Load(compared); err != nil || len(record) == 0 {
		t.Errorf("a compared record: %v", err)
	}
	r.PassRing(8)
	r.CloseRegisters(7, ring.ByLogs)
	if err := apply(t, r, strict, 1, "x"); err != nil {
		t.Errorf("a write by the next ring: %v", err)
	}
}
