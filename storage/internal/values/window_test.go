package values

import "testing"

func TestWindowsFitTheMemoryAndCoverTheirBlock(t *testing.T) {
	const memory = 200e6
	for _, c := range []struct {
		block          Block
		tables         int
		offset, length int64
	}{
		{Block{Offset: 20_000, Length: 2000}, 1200, 16 << 10, 16 << 10},
		{Block{Offset: 30 << 10, Length: 2 << 10}, 1200, 16 << 10, 16 << 10},
		{Block{Offset: 32_000, Length: 2000}, 1200, 16 << 10, 32 << 10},
		{Block{Offset: 20_000, Length: 2000}, 1, 0, 128 << 10},
		{Block{Offset: 20_000, Length: 2000}, 1e6, 16 << 10, 8 << 10},
	} {
		if offset, length := c.block.Window(c.tables, memory); offset != c.offset || length != c.length {
			t.Errorf("%+v: %d bytes from %d", c, length, offset)
		}
	}
}
