package command

import (
	"encoding/binary"
	"slices"
	"strconv"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// RENAME, COPY, MOVE and SWAPDB carry all siblings of a string. They are fetched like the elements of a collection,
// oldest first. An event writes one value, so each takes a step.

// appendFetchedSiblings is appendFetched for a string with rivals.
func appendFetchedSiblings(dst []byte, c *op.Call) []byte {
	values := packed{byte(op.String) | packedDeadlines}
	for _, s := range slices.Backward(slices.Collect(c.Rivals())) {
		values = values.add(collection.Element{Value: s.Value, Deadline: s.Deadline})
	}
	values = values.add(collection.Element{Value: c.Text(), Deadline: c.Deadline})
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Deadline)|fetchedElements)
	return append(binary.BigEndian.AppendUint64(dst, versionOf(c)), values...)
}

func hasSiblings(fetched []byte) bool {
	return hasElements(fetched) && packed(fetched[fetchedHead:]).kind() == op.String
}

// cutSiblings returns fetched data with only its oldest sibling, and the arguments of mover.storeSibling for the others.
func (m *mover) cutSiblings(fetched []byte) (oldest []byte, others [][][]byte) {
	if !hasSiblings(fetched) {
		return fetched, nil
	}
	for v := range packed(fetched[fetchedHead:]).all() {
		if oldest == nil {
			oldest = append(binary.BigEndian.AppendUint64(nil, uint64(v.Deadline)), v.Value...)
		} else {
			others = append(others, [][]byte{[]byte(m.storeSibling.Name), v.Value, strconv.AppendInt(nil, v.Deadline, 10)})
		}
	}
	return oldest, others
}

func putSibling(c *op.Call, value []byte, deadline int64) {
	c.Put(value, deadline)
	c.WithContext(new(vclock.Context))
}
