package storage

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/storage/internal/cache"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// logLines sends the lines of a log to a channel.
type logLines chan []byte

func (l logLines) Write(b []byte) (int, error) {
	l <- bytes.Clone(b)
	return len(b), nil
}

func TestPopulatorKeepsPaceWithTheData(t *testing.T) {
	need.Long(t)
	probe := cache.New(8 << 20)
	defer probe.Close()
	isSupported := probe.Populate(func(time.Duration) bool { return true })
	for _, c := range []struct{ kiB, least, most int }{{10, 0, 0}, {1500, 2 << 20, 4 << 20}, {16 << 10, 15 << 20, 32 << 20}} {
		if !isSupported {
			c.least, c.most = 0, 0
		}
		synctest.Test(t, func(t *testing.T) {
			lines := make(logLines, 1000)
			db, err := Open("/db", Options{FS: vfs.NewMem(), MemtableSize: 1 << 20, CacheSize: 16 << 20, Compression: "none", Logger: zerolog.New(lines)})
			if err != nil {
				t.Fatal(err)
			}
			for i := range uint64(c.kiB) {
				if _, err := db.Set(binary.BigEndian.AppendUint64(nil, i), make([]byte, 1<<10)); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			time.Sleep(time.Second)
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			var allocated struct{ Bytes int }
			close(lines)
			for line := range lines {
				if bytes.Contains(line, []byte("the memory of the block cache is allocated")) {
					err = json.Unmarshal(line, &allocated)
				}
			}
			if err != nil || allocated.Bytes < c.least || allocated.Bytes > c.most {
				t.Errorf("%+v: %d bytes are allocated, %v", c, allocated.Bytes, err)
			}
		})
	}
}
