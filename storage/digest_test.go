package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
)

// digestSeed is the seed of the hashes with which the tests compare whole contents.
var digestSeed = maphash.MakeSeed()

func digestMap(now map[string]string) uint64 {
	var sum uint64
	for k, v := range now {
		sum += digestPair([]byte(k), []byte(v))
	}
	return sum
}

func digestPair(key, value []byte) uint64 {
	var h maphash.Hash
	h.SetSeed(digestSeed)
	h.Write(key)
	h.WriteByte(0xff)
	h.Write(value)
	return h.Sum64()
}

// digestOf hashes the content by iterating in both directions, and by Get.
func digestOf(db *DB) (sum uint64, err error) {
	it, err := db.NewIter(IterOptions{})
	if err != nil {
		return 0, err
	}
	defer it.Close()
	var last []byte
	for ok := it.First(); ok; ok = it.Next() {
		if last != nil && bytes.Compare(last, it.Key()) >= 0 {
			return 0, fmt.Errorf("%q comes after %q", it.Key(), last)
		}
		last = append(last[:0], it.Key()...)
		sum += digestPair(it.Key(), it.Value())
		v, found, err := db.Get(nil, it.Key())
		if err != nil {
			return 0, fmt.Errorf("get %q: %w", it.Key(), err)
		}
		if !found || !bytes.Equal(v, it.Value()) {
			return 0, fmt.Errorf("the iterator has %q = %.40q, Get %.40q, %v", it.Key(), it.Value(), v, found)
		}
	}
	if it.Err() != nil {
		return 0, it.Err()
	}
	back := sum
	for ok := it.Last(); ok; ok = it.Prev() {
		back -= digestPair(it.Key(), it.Value())
	}
	if it.Err() == nil && back != 0 {
		return 0, errors.New("forward and backward differ")
	}
	return sum, it.Err()
}
