package moving

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"kvstore/resp/client"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

const noChecksum = "\x00\x00\x00\x00\x00\x00\x00\x00"

// newerSource returns an address at which the source has the version 16 of the format. The string "novel" of the key
// "fresh" has an unknown encoding there, and the string "known" has the usual one.
func (s *scene) newerSource() string {
	return relayBothWays(s.T, s.source.address, func(args [][]byte) [][]byte { return args }, func(packet []byte) {
		for _, edit := range [][2]string{
			{"REDIS00", "REDIS0016"}, {"VALKEY0", "VALKEY081"},
			{"\x00\x05fresh", "\x60"}, {"\n\x00\x05novel", "\n\x60"},
			{"\n\x00\x05known", "\n\x00\x05known\x10\x00" + noChecksum},
		} {
			if at := bytes.Index(packet, []byte(edit[0])); at >= 0 {
				copy(packet[at:], edit[1])
			}
		}
	})
}

func TestMoveFromNewerServer(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"only the version is new": func(s *scene) {
		from := s.newerSource()
		s.source.do("SET", "old", "known")
		s.start("--from", from, "--check").expect(s, 0, "by PSYNC", "warning: the source writes a newer format", "move --scan")
		s.follow("--from", from)
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}, "an encoding is new": func(s *scene) {
		from := s.newerSource()
		s.source.do("MSET", "old", "known", "fresh", "novel")
		s.target.do("SET", "earlier", 1)
		s.start("--from", from, "--check", "--skip").expect(s, 1, "would stop at the snapshot", `1 sampled key: "fresh"`, "move --scan")
		s.start("--from", from, "--replace", "--skip").expect(s, 1, "unknown type or opcode 96", "move --scan")
		s.expectInt(1, "EXISTS", "earlier", "old", "fresh")
		s.expectInt(1, "EXISTS", "earlier")
		s.start("--from", from, "--scan", "--check").expect(s, 0)
		s.start("--from", from, "--scan", "--replace").expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}}, nil, "--rdbchecksum", "no")
}

func TestTrackingReadsNewEncodings(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"by the commands of their types": func(s *scene) {
		from := s.newerSource()
		s.source.do("SET", "fresh", "novel")
		s.start("--from", from, "--check").expect(s, 0, "by CLIENT TRACKING")
		s.follow("--from", from)
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}}, nil, managed...)
}

// No Redis 8.10 has written this file. It has a template and its hash, and then a HIMPORT SET as Redis logs it.
func TestImportOfHashTemplates(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const names = "\x02\x03age\x04name"
	var log client.Commands
	log.Add(bytes.Split([]byte("RESTORE bob 0 \x1f\x01"+names+"\xc0\x19\x03Bob\x0f\x00"+noChecksum+" REPLACE"), []byte(" ")))
	file := "REDIS0015\xf2\x00" + names + "\xfe\x00\x20\x03ann\x00\xc0\x1e\x03Ann\xff" + noChecksum + string(log.Bytes)
	node := process.Single(t)
	kvstore(t, "", "import", writeFile(t, filepath.Join(t.TempDir(), "appendonly.aof"), file), "--to", node.Client).expect(t, 0)
	for name, want := range map[string]string{"ann": "age=30 name=Ann", "bob": "age=25 name=Bob"} {
		if got := strings.Join(elements(dial(t, node.Client), "hash", name), " "); got != want {
			t.Errorf("%s is %q", name, got)
		}
	}
}
